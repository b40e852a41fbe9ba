"""One connection to a node's control socket.

Nothing here blocks. An operation is a generator that yields what it waits for, so that the blocking
client and the asyncio client run the same code. A driver cancels an operation by closing it.
"""

from __future__ import annotations

import json
import math
import socket
from collections.abc import Generator, Sequence
from contextlib import suppress
from time import monotonic
from typing import TypeVar

from . import _fork
from ._errors import Unreachable, Unresponsive
from ._values import Object, to_json

T = TypeVar("T")

#: Yields a descriptor, whether it has to be writable instead of readable, and a limit in seconds.
Steps = Generator[tuple[int, bool, float], None, T]


class Connection:
    def __init__(self, path: str, timeout: float) -> None:
        self._timeout = timeout
        self._buffer = bytearray()
        self._active_at = monotonic()
        self._is_waiting = False
        self.is_closed = False
        with _fork.lock:
            self._socket = socket.socket(socket.AF_UNIX)
            _fork.private.add(self._socket)
        self._socket.setblocking(False)
        try:
            self._socket.connect(path)
        except OSError as error:
            self.close()
            raise Unreachable(f"no node answers at {path}: {error}") from error

    def send(self, words: Sequence[str]) -> Steps[None]:
        data = memoryview((to_json(words) + "\n").encode())
        self._active_at = monotonic()
        while data:
            try:
                data = data[self._socket.send(data, _NO_SIGPIPE) :]
                self._active_at = monotonic()
            except BlockingIOError:
                self._check_silence()
                yield from self._wait(True, math.inf)
            except OSError as error:
                raise Unreachable(_ENDED) from error

    def send_unlock(self) -> None:
        """Needs no driver, so it works during a cancellation. The next read reports a failure."""
        with suppress(OSError):
            self._socket.send(b"unlock\n", _NO_SIGPIPE)

    def answer(self) -> Steps[Object]:
        while True:
            line = yield from self.read()
            if line is not None and "event" not in line:
                return line

    def read(self, deadline: float = math.inf) -> Steps[Object | None]:
        """Returns the next object, or None at the deadline."""
        searched = 0
        while (end := self._buffer.find(b"\n", searched)) < 0:
            searched = len(self._buffer)
            yield from self._wait(False, deadline)
            try:
                self._buffer += self._socket.recv(65536)
            except BlockingIOError:
                self._check_silence()
                if monotonic() >= deadline:
                    return None
                continue
            except OSError as error:
                raise Unreachable(_ENDED) from error
            if len(self._buffer) == searched:
                raise Unreachable(_ENDED)
            self._active_at = monotonic()
        line: Object = json.loads(self._buffer[:end].decode())
        del self._buffer[: end + 1]
        # With heartbeats, the node adds what its command line would print.
        line.pop("text", None)
        return line

    def close(self) -> None:
        """Also wakes a thread or task that waits, which then closes the descriptor."""
        self.is_closed = True
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        if not self._is_waiting:
            self._socket.close()

    def _wait(self, writes: bool, deadline: float) -> Steps[None]:
        self._is_waiting = True
        try:
            descriptor = self._socket.fileno()
            if descriptor < 0:
                raise Unreachable("the connection is closed, or belongs to the parent process")
            left = min(deadline, self._active_at + self._timeout) - monotonic()
            yield descriptor, writes, max(left, 0)
        finally:
            self._is_waiting = False
            if self.is_closed:
                self._socket.close()

    def _check_silence(self) -> None:
        if monotonic() - self._active_at >= self._timeout:
            raise Unresponsive(f"the node has shown no sign of life for {self._timeout:g} s")


_NO_SIGPIPE = getattr(socket, "MSG_NOSIGNAL", 0)
_ENDED = "the connection to the node has ended"
