#!/bin/sh
# A hook of libvirt's, as /etc/libvirt/hooks/qemu.d/vcl: only vcl brings a guest of vcl's to life on this
# host. One that comes by other hands is a new client of Ceph, which no fence has shut out.
#
# vcl marks what it starts and what it migrates, until that runs (guests/looking/details.py). libvirt
# escapes the quotes of a title or a description, so no text of a user's is taken for a mark.

name=$1
case $2 in
  prepare | migrate | restore) ;;
  *) exit 0 ;; # among them `reconnect`, whose failure would end a running guest
esac

definition=$(cat) || exit 1

marked() {
  case $definition in
    *"=\"urn:vcl:$1:1\""* | *"='urn:vcl:$1:1'"*) return 0 ;;
    *) return 1 ;;
  esac
}

marked domain || exit 0
case $2 in
  prepare) marked starting || marked arrived ;;
  migrate) marked arrived ;;
  restore) false ;;
esac && exit 0

echo "$name is a VM of vcl's, and may run or have run elsewhere meanwhile: use 'vcl start $name' or" \
  "'vcl migrate $name'. A copy that is left on a fenced host is to be ended: 'virsh destroy $name'" >&2
exit 1
