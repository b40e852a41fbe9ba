"""The classes of py2p, as its manual describes them, on top of an rs2p node.

These things differ from py2p:

- Further keywords of a constructor are options of the program. An address that other machines
  can reach needs `key=FILE`, or `insecure=True` for legacy peers.
- `bootstrap` needs `seeds`, because there are no built-in hosts.
- `connect` waits for the handshake, and `join` for the node's share of the data.
- A message is a broadcast or a whisper, and its sub-flag is the same. Handlers do not receive the
  messages of the protocols.
- `max_outgoing` is the node's number of dialled peers. Assigning to it has no effect.
- `ifError` replaces only an absent value. A read without an answer raises.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, TypeVar

from . import base, chord, flags, mesh, sync
from .base import Protocol
from .chord import ChordSocket
from .mesh import MeshSocket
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

_S = TypeVar("_S", bound=MeshSocket)


def bootstrap(
    socket_type: type[_S],
    proto: Protocol,
    addr: str,
    port: int,
    *args: Any,
    seeds: Sequence[str],
    **options: Any,
) -> _S:
    """Starts a socket that finds its network through `seeds`, each given as `HOST:PORT`."""
    socket = socket_type(addr, port, proto, *args, **options)
    try:
        socket.node.command("bootstrap", *seeds)
    except BaseException:
        socket.close()
        raise
    return socket
