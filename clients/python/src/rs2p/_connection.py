"""One connection to a node's control socket.

Nothing here blocks. An operation is a generator that yields what it waits for, so that the blocking
client and the asyncio client run the same code. A driver cancels an operation by closing it.
"""

from __future__ import annotations

import json
import math
import socket
from collections.abc import Generator, Sequence
from contextlib import closing, suppress
from json.encoder import encode_basestring
from time import monotonic
from typing import TypeVar

from . import _fork
from ._errors import Unreachable, Unresponsive
from ._values import Object

T = TypeVar("T")

#: Yields a descriptor, whether it has to be writable instead of readable, and a limit in seconds.
Steps = Generator[tuple[int, bool, float], None, T]


class NotSent(Unreachable):
    """The connection had ended before the command, which is therefore safe to repeat."""


class Connection:
    def __init__(self, path: str, timeout: float) -> None:
        self._path = path
        self._timeout = timeout
        self._buffer = bytearray()
        self._active_at = monotonic()
        self._is_waiting = False
        self.is_closed = False
        with _fork.lock:
            self._socket = socket.socket(socket.AF_UNIX)
            _fork.private.add(self._socket)
        self._descriptor = self._socket.fileno()
        self._socket.setblocking(False)
        try:
            self._socket.connect(path)
        except OSError as error:
            self.close()
            raise Unreachable(f"no node answers at {path}: {error}") from error

    def ask(self, words: Sequence[str], probes: bool = False) -> Steps[Object]:
        """Returns the answer to a command. With `probes`, a long one needs no heartbeats."""
        data = f"[{','.join(map(encode_basestring, words))}]\n".encode()
        self._active_at = monotonic()
        try:
            sent = self._socket.send(data, _NO_SIGPIPE)
        except OSError as error:
            raise NotSent(_ENDED) from error
        if sent < len(data):
            yield from self._send(memoryview(data)[sent:])
        elif probes and not self._buffer:
            # Most answers arrive at once and in one piece. This path saves much of their CPU time.
            self._is_waiting = True
            try:
                yield self._descriptor, False, self._timeout / 5
                data = self._socket.recv(_CHUNK)
            except OSError:
                data = b""
            finally:
                self._is_waiting = False
            if data.startswith(b'{"reply"') and data.find(b"\n") == len(data) - 1:
                answer: Object = _parse(data.decode())[0]
                return answer
            self._buffer += data
        while True:
            line = yield from self.read(monotonic() + self._timeout / 5 if probes else math.inf)
            if line is None:
                yield from self._probe()
            elif "event" not in line:
                return line

    def send_unlock(self) -> None:
        """Needs no driver, so it works during a cancellation. The next read reports a failure."""
        with suppress(OSError):
            self._socket.send(b"unlock\n", _NO_SIGPIPE)

    def read(self, deadline: float = math.inf) -> Steps[Object | None]:
        """Returns the next object, or None at the deadline."""
        searched = 0
        while (end := self._buffer.find(b"\n", searched)) < 0:
            searched = len(self._buffer)
            yield from self._wait(False, deadline)
            try:
                self._buffer += self._socket.recv(_CHUNK)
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

    def _send(self, data: memoryview) -> Steps[None]:
        while data:
            yield from self._wait(True, math.inf)
            try:
                data = data[self._socket.send(data, _NO_SIGPIPE) :]
                self._active_at = monotonic()
            except BlockingIOError:
                self._check_silence()
            except OSError:
                return  # The node may have sent its reason, such as a line over the limit.

    def _probe(self) -> Steps[None]:
        # A node that has ended is noticed on the connection of the command.
        with suppress(Unreachable), closing(Connection(self._path, self._timeout)) as probe:
            yield from probe.ask(["peers"])
            self._active_at = monotonic()

    def _wait(self, writes: bool, deadline: float) -> Steps[None]:
        self._is_waiting = True
        try:
            if self._socket.fileno() < 0:
                raise Unreachable("the connection is closed, or belongs to the parent process")
            left = min(deadline, self._active_at + self._timeout) - monotonic()
            yield self._descriptor, writes, max(left, 0)
        finally:
            self._is_waiting = False
            if self.is_closed:
                self._socket.close()

    def _check_silence(self) -> None:
        if monotonic() - self._active_at >= self._timeout:
            raise Unresponsive(f"the node has shown no sign of life for {self._timeout:g} s")


_parse = json.JSONDecoder().raw_decode
_CHUNK = 65536
_NO_SIGPIPE = getattr(socket, "MSG_NOSIGNAL", 0)
_ENDED = "the connection to the node has ended"
