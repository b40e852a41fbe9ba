"""The classes of `rs2p.compat`, in the modules of py2p, and as its manual describes them."""

from ..compat import MeshSocket, Protocol, bootstrap, flags
from . import base, chord, mesh, sync
from .chord import ChordSocket
from .sync import SyncSocket

__all__ = [
    "ChordSocket",
    "MeshSocket",
    "Protocol",
    "SyncSocket",
    "base",
    "bootstrap",
    "chord",
    "flags",
    "mesh",
    "sync",
]
