"""Shared dictionaries, locks and messages between processes, without a server.

`sync`, `chord` and `mesh` start a node as a child process, and `attach` uses a running one. The
client only translates calls into the node's JSON interface. `rs2p.aio` has the same for asyncio,
and `rs2p.compat` has the classes of py2p. The node logs to the logger `rs2p`.
"""

from ._blocking import Dictionary, Guard, Node, Stream, attach, chord, mesh, sync
from ._errors import (
    Conflict,
    Error,
    Full,
    Incomplete,
    LockLost,
    NoPeers,
    NotFound,
    NotSaved,
    OtherNetwork,
    OtherVersion,
    Timeout,
    TooLarge,
    Unreachable,
    Unresponsive,
    Unsupported,
    Usage,
)
from ._values import Event, Ext, Key, Message

__all__ = [
    "Conflict",
    "Dictionary",
    "Error",
    "Event",
    "Ext",
    "Full",
    "Guard",
    "Incomplete",
    "Key",
    "LockLost",
    "Message",
    "NoPeers",
    "Node",
    "NotFound",
    "NotSaved",
    "OtherNetwork",
    "OtherVersion",
    "Stream",
    "Timeout",
    "TooLarge",
    "Unreachable",
    "Unresponsive",
    "Unsupported",
    "Usage",
    "attach",
    "chord",
    "mesh",
    "sync",
]
