"""The bytes of a connection in the frames of WebSocket, whose boundaries have no meaning here."""

from __future__ import annotations

import base64
import hashlib
import os

BINARY, CLOSE, PING, PONG = 2, 8, 9, 10


class Frames:
    """The client's side of one WebSocket."""

    def __init__(self) -> None:
        self.key = base64.b64encode(os.urandom(16)).decode()
        #: The payload of the latest ping that has no answer yet.
        self.ping: bytes | None = None
        self.is_closed = False
        #: An incomplete header or control frame.
        self._partial = b""
        #: Bytes that the current data frame still has.
        self._left = 0

    def accept(self) -> bytes:
        """The answer that the server owes to `key`."""
        text = f"{self.key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11".encode()
        return base64.b64encode(hashlib.sha1(text, usedforsecurity=False).digest())

    def decode(self, data: bytes) -> bytes:
        """Returns the data among some received bytes."""
        data, at, parts = self._partial + data, 0, []
        while at < len(data) and not self.is_closed:
            if self._left:
                parts.append(part := data[at : at + self._left])
                at += len(part)
                self._left -= len(part)
                continue
            if at + 2 > len(data):
                break
            opcode, size = data[at] & 127, data[at + 1]
            if size > 127 or not (opcode <= BINARY or (CLOSE <= opcode <= PONG and size < 126)):
                raise ConnectionError("it has sent an invalid WebSocket frame")
            end = at + 2 + (size if opcode >= CLOSE else _WIDTHS.get(size, 0))
            if end > len(data):
                break
            if opcode <= BINARY:
                self._left = size if size < 126 else int.from_bytes(data[at + 2 : end], "big")
            elif opcode == PING:
                self.ping = data[at + 2 : end]
            self.is_closed, at = opcode == CLOSE, end
        self._partial = data[at:]
        return b"".join(parts)


def encode(data: bytes, opcode: int) -> bytes:
    if (size := len(data)) > _LARGEST:
        return b"".join(encode(data[at : at + _LARGEST], opcode) for at in range(0, size, _LARGEST))
    length = bytes([128 | size]) if size < 126 else b"\xfe" + size.to_bytes(2, "big")
    mask = os.urandom(4)
    masked = int.from_bytes(data, "big") ^ int.from_bytes((mask * (size // 4 + 1))[:size], "big")
    return b"%c%b%b%b" % (128 | opcode, length, mask, masked.to_bytes(size, "big"))


#: The bytes of a length that follows its marker.
_WIDTHS = {126: 2, 127: 8}
#: Bytes in a frame. Some gateways take at most 32 KiB.
_LARGEST = 32_000
