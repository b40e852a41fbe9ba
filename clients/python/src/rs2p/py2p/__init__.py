"""The classes of `rs2p.compat`, in the modules of py2p, and as its manual describes them."""

from ..compat import MeshSocket, Protocol, bootstrap
from . import base, chord, flags, mesh, sync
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

#: These name the release of py2p whose interface this is. `rs2p.__version__` names this package.
protocol_version: str = "0.7"
node_policy_version: str = "870"
__version__: str = f"{protocol_version}.{node_policy_version}"
version_info: tuple[int, ...] = (0, 7, 870)
