"""Whether Ceph's Python bindings are there. A host with directory pools alone needs none."""

from __future__ import annotations

from importlib import import_module

from reconciler.resources.errors import InvalidInput


def require_rados(*, images: bool = False) -> None:
    """Raises InvalidInput when Python cannot talk to Ceph; with `images`, to RBD."""
    for binding in ("rados", "rbd") if images else ("rados",):
        try:
            import_module(binding)
        except ImportError as error:
            raise InvalidInput(
                f"Python's binding for Ceph, {binding}, cannot be loaded: {error}",
                cure=f"install python3-{binding} (Debian; elsewhere it comes with ceph) for vcl's Python, "
                "and make vcl's environment with --system-site-packages; for a Python that is not the "
                "distribution's, tools/ceph_bindings.sh builds it",
            ) from error
