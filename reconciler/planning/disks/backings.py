"""A qcow2 clone holds only what differs from its template, and names that by a path: with another file there
it is a damaged disk, which the guest's first writes make so for good.

The template is known by the time of its last write: an inode stays when a download goes over the file, and is
another one when a good copy comes back.
"""

from __future__ import annotations

import shlex

from reconciler.resources.errors import ImageInvalid
from reconciler.resources.images import ImageInfo
from reconciler.resources.places import Backing, DiskPlace


def recorded_backing(place: DiskPlace | None, info: ImageInfo) -> Backing | None:
    """What the record says of the file that this image is built on, if it is of both."""
    places = place.with_earlier if place is not None else ()
    known = next((each.backing for each in places if each.identity == info.identity), None)
    return known if known is not None and known.path == info.backing else None


def require_backing(place: DiskPlace | None, info: ImageInfo) -> None:
    """Raises ImageInvalid when the file that the image is built on has changed."""
    known = recorded_backing(place, info)
    if known is not None and known.changed != info.backing_changed:
        raise ImageInvalid(
            f"image '{info.name}' is built on {known.path} as of {known.changed}, and that file is of "
            f"{info.backing_changed}: with another content the disk is damaged",
            cure="put the old file back, and give a new template a name of its own; if it has the old "
            f"content: touch -d {known.changed} {shlex.quote(known.path)}",
        )
