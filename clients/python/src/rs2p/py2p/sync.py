"""A dictionary that every node stores."""

from .. import compat
from ..compat import Protocol, metatuple
from ._operators import Operators

__all__ = ["Protocol", "SyncSocket", "metatuple"]


class SyncSocket(compat.SyncSocket, Operators):
    """As `rs2p.compat.SyncSocket`, with the operators of `dict`."""
