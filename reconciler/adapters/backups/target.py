"""A mounted directory with backups.

Invariants: a file has its name only when it is complete and on the disk; and what is written goes to the
directory that was opened, whatever is mounted or unmounted there meanwhile, never to the empty one below a
mount.
"""

from __future__ import annotations

import contextlib
import errno
import os
import secrets
from collections.abc import Iterable, Iterator
from pathlib import Path

from reconciler.adapters.backups.readme import README, SCRIPT, SUMS, about
from reconciler.adapters.backups.vcl_restore import Unreadable, reading
from reconciler.adapters.host.local_files import LOCAL, mount_under
from reconciler.ports.backups import Found
from reconciler.resources.errors import NoSpace, TargetUnavailable

_CACHE_SECONDS = 60.0
"""How long a client of NFS may take a directory for unchanged: `acdirmax` in nfs(5). CIFS: one second."""


class MountedTarget:
    """`BackupTarget` on a directory that `make` has prepared. Raises TargetUnavailable when it is none."""

    def __init__(self, path: Path, *, patience: float | None = None) -> None:
        self.path = path
        with self._errors(""), contextlib.ExitStack() as refused:
            try:
                self._root = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
                refused.callback(self.close)
                os.stat(README, dir_fd=self._root)
            except (FileNotFoundError, NotADirectoryError) as error:
                cure = "mount it; or, for a new one: `vcl backup init`"
                raise TargetUnavailable(f"{path} is no directory of vcl's backups", cure=cure) from error
            self.patience = _patience(self._root) if patience is None else patience
            refused.pop_all()

    @classmethod
    def make(cls, path: Path) -> MountedTarget:
        """Prepare an empty directory, and open it. One that is prepared already stays as it is."""
        try:
            there = set(os.listdir(path))
            if README not in there and there - {"lost+found", SCRIPT, SUMS}:
                cure = "name an empty directory, or one below it that does not exist"
                raise TargetUnavailable(f"{path} holds other files", cure=cure)
            for name, content in {} if README in there else about():
                _put(path / name, content)
        except OSError as error:
            cure = "create it, or mount it first"
            raise TargetUnavailable(f"{path}: {error.strerror}", cure=cure) from error
        return cls(path)

    def close(self) -> None:
        """Until then its file system cannot be unmounted."""
        os.close(self._root)

    def read(self, name: str, offset: int = 0, length: int = -1) -> bytes:
        with self._errors(name):
            try:
                with reading(name), open(os.open(name, os.O_RDONLY, dir_fd=self._root), "rb", 0) as file:
                    if offset:
                        file.seek(offset)
                    return file.read(length) or b""
            except Unreadable:
                os.fstatvfs(self._root)  # a soft mount without its server says EIO of every file, and of this
                raise

    def names(self, directory: str) -> list[str]:
        """Without what a NAS, a Mac, NFS and rsync leave anywhere: `@eaDir`, `.DS_Store`, `.nfs123`. But a
        VM's directory counts whatever it is called, or a prune would take its blocks."""
        with (
            self._errors(directory),
            contextlib.suppress(FileNotFoundError, NotADirectoryError),
            self._directory(directory) as opened,
        ):
            return [name for name in os.listdir(opened) if name[0] not in ".@" or directory == "backups"]
        return []

    def find(self, name: str) -> Found | None:
        with self._errors(name), contextlib.suppress(FileNotFoundError):
            found = os.stat(name, dir_fd=self._root, follow_symlinks=False)
            return Found(size=found.st_size, written=found.st_mtime)
        return None

    def write(self, name: str, content: Iterable[bytes]) -> None:
        partial = f"partial/{secrets.token_hex(8)}"
        with self._errors(name):
            handle = self._create(partial)
            try:
                with open(handle, "wb") as file:
                    file.writelines(content)
                    file.flush()
                    os.fsync(file.fileno())
                self._rename(partial, name)
            except BaseException:
                with contextlib.suppress(OSError):
                    os.unlink(partial, dir_fd=self._root)
                raise

    def move(self, name: str, to: str) -> None:
        with self._errors(name):
            self._rename(name, to)

    def remove(self, name: str) -> None:
        with self._errors(name):
            os.unlink(name, dir_fd=self._root)

    def settle(self, directory: str) -> None:
        with (
            self._errors(directory),
            contextlib.suppress(FileNotFoundError),
            self._directory(directory) as opened,
        ):
            try:
                os.fsync(opened)
            except OSError as error:
                if error.errno not in (
                    errno.EINVAL,
                    errno.ENOTSUP,
                ):  # file systems that have no such thing say so
                    raise

    def _create(self, name: str) -> int:
        flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
        try:
            return os.open(name, flags, 0o600, dir_fd=self._root)
        except FileNotFoundError:
            try:
                self._make_parents(name)
                return os.open(name, flags, 0o600, dir_fd=self._root)
            except FileNotFoundError as error:
                raise OSError(errno.ESTALE, "the directory was removed") from error

    def _rename(self, name: str, to: str) -> None:
        try:
            os.rename(name, to, src_dir_fd=self._root, dst_dir_fd=self._root)
        except FileNotFoundError:
            self._make_parents(to)
            os.rename(name, to, src_dir_fd=self._root, dst_dir_fd=self._root)

    def _make_parents(self, name: str) -> None:
        parts = name.split("/")[:-1]
        for count in range(1, len(parts) + 1):
            with contextlib.suppress(FileExistsError):
                os.mkdir("/".join(parts[:count]), 0o700, dir_fd=self._root)
                self.settle("/".join(parts[: count - 1]) or ".")

    @contextlib.contextmanager
    def _directory(self, name: str) -> Iterator[int]:
        opened = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC, dir_fd=self._root)
        try:
            yield opened
        finally:
            os.close(opened)

    @contextlib.contextmanager
    def _errors(self, name: str) -> Iterator[None]:
        """The kernel's errors, as ours; a missing file stays what it is."""
        try:
            yield
        except FileNotFoundError:
            raise
        except OSError as error:
            said = f"{self.path / name}: {error.strerror or error}"
            if error.errno in (errno.ENOSPC, errno.EDQUOT):
                cure = "free some space there, or prune backups; the next run uses what is stored already"
                raise NoSpace(said, cure=cure) from error
            raise TargetUnavailable(
                said, cure="look at the file system, and at its server if it has one"
            ) from error


def _put(path: Path, content: bytes) -> None:
    """A small file that is on the disk."""
    with path.open("wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())


def _patience(directory: int) -> float:
    """0 where only this host writes, by the kind of file system; an unknown one counts as shared."""
    with contextlib.suppress(OSError):
        if mount_under(directory).type in LOCAL:
            return 0.0
    return _CACHE_SECONDS
