"""Peers and messages."""

from ..compat import Connection as MeshConnection
from ..compat import MeshSocket, Protocol, max_outgoing

__all__ = ["MeshConnection", "MeshSocket", "Protocol", "max_outgoing"]
