"""What all sockets share."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

from .._errors import Unsupported
from . import _base58, flags

if TYPE_CHECKING:
    from .mesh import MeshSocket

__all__ = ["BaseConnection", "Message", "Protocol", "flags"]


class Protocol(NamedTuple):
    """The name of a network, and its transport: `Plaintext`, `SSL` or `ws`."""

    subnet: str
    encryption: str

    @property
    def id(self) -> bytes:
        digest = hashlib.sha256(f"{self.subnet}{self.encryption}0.7".encode()).digest()
        return _base58.encode(int.from_bytes(digest, "big"))


@dataclass(frozen=True)
class BaseConnection:
    """A peer. Only the entries of `routing_table` have `addr` and `outgoing`."""

    server: MeshSocket = field(repr=False)
    id: bytes
    addr: tuple[str, int] | None = field(default=None, compare=False)
    outgoing: bool | None = field(default=None, compare=False)

    def send(self, flag: int, type: int, *packets: Any) -> None:
        if flag != flags.whisper or type != flags.whisper:
            raise Unsupported("a message to one peer needs flags.whisper as both flags")
        self.server.node.send_to(self.id.decode(), *packets)


@dataclass(frozen=True)
class Message:
    """A received message, whose first packet is its sub-flag."""

    server: MeshSocket = field(repr=False)
    packets: tuple[Any, ...]
    sender: bytes
    id: bytes
    time: int

    @property
    def time_58(self) -> bytes:
        return _base58.encode(self.time)

    def reply(self, *packets: Any) -> None:
        self.server.node.send_to(self.sender.decode(), *packets)
