"""What all sockets share."""

from ..compat import Connection as BaseConnection
from ..compat import Message, Protocol
from . import flags

__all__ = ["BaseConnection", "Message", "Protocol", "flags"]
