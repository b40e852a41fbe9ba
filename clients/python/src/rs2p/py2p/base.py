"""What all sockets share."""

from ..compat import Connection as BaseConnection
from ..compat import Message, Protocol, flags

__all__ = ["BaseConnection", "Message", "Protocol", "flags"]
