"""The connections to one node: a pool for commands, and one for each stream and lock."""

from __future__ import annotations

import math
import os
import threading
import weakref
from collections.abc import Callable
from time import monotonic, time
from typing import Generic

from . import _fork
from ._connection import Connection, NotSent, Steps, T
from ._errors import Error, Incomplete, LockLost, Unreachable, error_of
from ._process import Process, log
from ._values import Key, Object, duration_word, key_word

#: Seconds without a sign of life after which a node counts as frozen.
TIMEOUT = 15.0


class Client:
    def __init__(self, ready: Object, process: Process | None, timeout: float) -> None:
        #: The id of the node, and the address at which it listens.
        self.id: str = ready["id"]
        self.address: str = ready["listen"]
        #: The process id of a node that this client has started.
        self.pid = process.pid if process else None
        self._path: str = ready["socket"]
        self._process = process
        self._timeout = timeout
        self._idle: list[Connection] = []
        self._connections: weakref.WeakSet[Connection] = weakref.WeakSet()
        self._is_closed = False
        if process:
            # Exit handlers of the application may still need the node.
            weakref.finalize(self, process.abandon).atexit = False  # type: ignore[misc]

    def __repr__(self) -> str:
        return f"<rs2p {type(self).__name__} at {self.address}>"

    def _ask(self, *words: str) -> Steps[Object]:
        """A connection has one caller, and ends if that caller does not take its answer."""
        while True:
            try:
                idle = self._idle.pop()
            except IndexError:
                idle = None
            connection = idle or (yield from self._connect())
            try:
                answer = yield from connection.ask(words, True)
                break
            except BaseException as error:
                connection.close()
                # A fork, or a restart of the node, ends idle connections.
                if not (idle and isinstance(error, NotSent)):
                    raise
        if len(self._idle) < _MAX_IDLE:
            self._idle.append(connection)
        else:
            connection.close()
        if "error" in answer or answer.get("kind", "not_found") != "not_found":
            raise error_of(answer)
        return answer

    def _dedicate(self, *words: str) -> Steps[tuple[Connection, Object]]:
        connection = yield from self._connect()
        try:
            # This starts heartbeats. It also makes each answer longer, so commands use probes.
            yield from connection.ask(["records", str(round(self._timeout * 1000 / 5))])
            answer = yield from connection.ask(words)
            if "error" in answer:
                raise error_of(answer)
        except BaseException:
            if words[0] == "hold":
                connection.send_unlock()  # The grant may be on its way.
            connection.close()
            raise
        return connection, answer

    def _connect(self) -> Steps[Connection]:
        with _fork.lock:
            if self._is_closed:
                raise Unreachable("the client is closed")
            connection = Connection(self._path, self._timeout)
            self._connections.add(connection)
        try:
            if (yield from connection.ask(["id"])).get("id") != self.id:
                raise Unreachable("the node has ended, and another one has its name")
        except BaseException:
            connection.close()
            raise
        return connection

    def _disconnect(self) -> None:
        self._is_closed = True
        with _fork.lock:
            for connection in list(self._connections):
                connection.close()


class Subscription(Generic[T]):
    def __init__(
        self, client: Client, connection: Connection, parse: Callable[[Object], T | None]
    ) -> None:
        self._client = client  # An unreferenced client ends its node.
        self._connection = connection
        self._parse = parse
        self._reading = threading.Lock()
        self._end: Object | None = None

    def close(self) -> None:
        """Ends the iteration, also in another thread or task."""
        self._connection.close()

    def _next(self, timeout: float | None) -> Steps[T | None]:
        deadline = math.inf if timeout is None else monotonic() + timeout
        if self._reading.locked():
            raise RuntimeError("another thread or task is reading this stream")
        with self._reading:
            while not self._connection.is_closed:
                event = self._end or (yield from self._connection.read(deadline))
                if event is None:
                    return None
                # The node ends such a subscription, but leaves its connection open.
                if event["event"] == "missed" and event.get("reason"):
                    self._end = event
                    raise Incomplete(event["reason"], event)
                if event["event"] != "heartbeat" and (item := self._parse(event)) is not None:
                    return item
        raise Unreachable("the stream is closed")

    def _next_unless_closed(self) -> Steps[T | None]:
        try:
            return (yield from self._next(None))
        except Unreachable:
            if self._connection.is_closed:
                return None
            raise


class Hold:
    def __init__(self, connection: Connection, grant: Object) -> None:
        #: The fencing token, which rises with each holder.
        self.token = int(grant["token"])
        #: A text if the node granted the lock before it had caught up with its peers.
        self.warning: str | None = grant["warning"]
        self._connection = connection
        self._pid = os.getpid()
        self._loss: str | None = None
        self._is_released = False
        self._renew(grant)
        if self.warning:
            log.warning("lock %s: %s", grant["key"], self.warning)

    @property
    def remaining(self) -> float:
        """Seconds for which the lock is certain to last. Once it is 0, it stays 0."""
        if self._loss or self._is_released or self._is_inherited():
            return 0
        # The grant may have been delayed, and a monotonic clock stops during a suspend.
        steady, wall = self._deadlines
        left: float = min(steady - monotonic(), wall - time())
        if left <= 0:
            self._loss = "it was not renewed in time"
        return max(left, 0)

    @property
    def held(self) -> bool:
        """Whether this process still holds the lock."""
        return self.remaining > 0

    def check(self) -> None:
        """Raises `LockLost` unless this process still holds the lock."""
        if not self.held:
            raise self._error()

    def _follow(self, on_loss: Callable[[], None]) -> Steps[None]:
        """Reads renewals, until the lock is lost or the node confirms `unlock`."""
        try:
            while (left := self.remaining) or (self._is_released and not self._loss):
                line = yield from self._connection.read(monotonic() + (left or math.inf))
                if line is None:
                    continue
                if "reply" in line:
                    return
                if line.get("event") == "lock_renewed":
                    self._renew(line)
                elif line.get("event") == "lock_lost":
                    self._loss = "its key was overwritten, or its lease has ended"
        except Error as error:
            self._loss = str(error)
        on_loss()

    def _renew(self, grant: Object) -> None:
        self._deadlines = (monotonic() + grant["left_ms"] / 1000, grant["until_ms"] / 1000)

    def _release(self) -> None:
        self._is_released = self.held
        self._connection.send_unlock()

    def _is_inherited(self) -> bool:
        return os.getpid() != self._pid

    def _error(self) -> LockLost:
        return LockLost(f"the lock is lost: {self._loss or 'this process does not hold it'}")


def hold_words(key: Key, lease: float, wait: float | None) -> list[str]:
    limit = [] if wait is None else [duration_word(wait)]
    return ["hold", key_word(key), duration_word(lease), *limit]


def watch_words(prefix: Key, current: bool) -> list[str]:
    return ["watch", key_word(prefix), *(["--current"] if current else [])]


#: A node serves 256 connections, which the workers of a server share.
_MAX_IDLE = 8
