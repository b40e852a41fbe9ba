"""Locks and kept keys, which the node renews, and which the client takes to another member."""

from __future__ import annotations

import math
import os
from collections.abc import Callable
from functools import partial
from time import monotonic, time
from typing import Any, Generic, TypeVar, cast

from ._blocks import Block
from ._client import Client
from ._errors import Error, LockLost, Unreachable
from ._link import Line, Request
from ._pool import PAUSE, warn_unreleased
from ._tasks import Box, Steps, log, sleep
from ._values import (
    Duration,
    Key,
    Object,
    duration_word,
    key_word,
    lease_of,
    seconds_of,
    shown,
    stored,
    value_of,
    value_parts,
    value_word,
)


class Renewed:
    """A stream that holds something until it is cancelled."""

    def __init__(self, client: Client, on_loss: Callable[[], None]) -> None:
        self._client = client  # An unreferenced client ends its node.
        self._pool = client._pool
        self._on_loss = on_loss
        self._pid = os.getpid()
        self._words: list[str] = []
        self._request: Request | None = None
        self._lines: Box[Line] = Box()
        self._is_resuming = False
        self._is_released = False
        self._done: Box[bool] = Box()
        self._block: Block | None = None

    def _ask(self, words: list[str], data: bytes | None, deadline: float) -> Steps[Object]:
        """Replaces the stream."""
        lines: Box[Line] = Box()
        request = Request(words, data, lambda line, _: self._receive(lines, line))
        request.moves, request.resumes = True, self._is_resuming
        self._request, self._lines = request, lines
        pool = yield from self._pool.for_holds(deadline)
        reply = yield from pool.attempt(request, deadline)
        self._is_resuming, self._pool.holders[self] = True, request
        if self._is_released:
            request.cancel()
        return reply

    def _receive(self, lines: Box[Line], line: Line) -> None:
        """Runs in the thread that reads the link."""
        lines.put(line)

    def _cancel(self) -> None:
        self._is_released = True
        if self._request:
            self._request.cancel()

    def _has_left_block(self) -> bool:
        return self._block is not None and self._block() is None

    def _finish_release(self) -> None:
        """Runs with each renewal, in the background, where Ctrl-C cannot prevent it."""
        if self._is_released or self._has_left_block():
            self._cancel()

    def _confirms_release(self, line: Line) -> bool:
        if isinstance(line, Error) or line["event"] != "end" or line.get("reason"):
            return False
        if (warning := line.get("warning")) and not self._pool.is_closed:
            warn_unreleased(self._words[1], warning)
        return self._is_released

    def _try_release(self, words: list[str], is_write: bool) -> Steps[None]:
        """Releases without a stream. After a conflict, there is nothing left to release."""
        try:
            yield from self._pool.repeat(partial(self._attempt, words, is_write), is_write)
        except Error as error:
            if error.kind != "conflict" and not self._pool.is_closed:
                warn_unreleased(words[1], error)

    def _attempt(self, words: list[str], is_write: bool, deadline: float) -> Steps[Object]:
        pool = yield from self._pool.for_holds(deadline)
        return (yield from pool.attempt(Request(words), deadline, is_write))

    def _await_release(self, key: str) -> Steps[None]:
        if not (yield from self._done.take(monotonic() + self._pool.limits.silence)):
            warn_unreleased(key, "no node has answered in time")

    def _is_inherited(self) -> bool:
        return os.getpid() != self._pid


class Hold(Renewed):
    #: The fencing token, which rises with each holder.
    token: int
    #: A text if the node granted the lock before it had caught up with its peers.
    warning: str | None

    def __init__(self, client: Client, on_loss: Callable[[], None]) -> None:
        super().__init__(client, on_loss)
        self._loss: str | None = None
        self._deadlines = (0.0, 0.0)
        self._overdue_at = 0.0
        #: When the background task is due to run. If it is late, this process has been stalled.
        self._look_at = math.inf
        #: Takes the hold from its lock object.
        self._detach: Callable[[], object] = lambda: None

    @property
    def remaining(self) -> float:
        """Seconds for which the lock is certain to last. Once it is 0, it stays 0."""
        if self._loss or self._is_released or self._is_inherited():
            return 0
        if self._pool.is_closed:
            self._loss = "the client is closed"
        elif (left := self._left()) > 0 or (left := self._catch_up()) > 0:
            return 0 if self._loss else left
        else:
            self._loss = "it was not renewed in time"
        return 0

    @property
    def held(self) -> bool:
        """Whether this process still holds the lock."""
        return self.remaining > 0

    def check(self) -> None:
        """Raises `LockLost` unless this process still holds the lock."""
        if not self.held:
            raise self._error()

    def _acquire(self, key: Key, lease: Duration, wait: Duration | None) -> Steps[None]:
        lease = lease_of(lease)
        self._words = ["hold", key_word(key), duration_word(lease)]
        limit = [] if wait is None else [duration_word(wait)]
        end = math.inf if wait is None else monotonic() + seconds_of(wait)
        try:
            for _ in range(_MAX_LATE_GRANTS):
                grant = yield from self._request_grant(limit, end)
                self._renew(grant)
                if self._left() > seconds_of(lease) / 4:
                    break
                # This process was paused, or the grant was delayed. Nothing has run under it.
                yield from self._return_grant()
                limit = _rest(limit, end)
            else:
                raise LockLost("each grant of the lock has arrived too late: choose a longer lease")
            self.token, self.warning = int(grant["token"]), grant["warning"]
            self.check()
            if self.warning:
                log.warning("lock %s: %s", shown(grant["key"]), self.warning)
            self._look_at = monotonic()
            self._pool.tasks.spawn(self._follow())
        except BaseException:
            self._cancel()
            self._pool.holders.pop(self, None)
            raise

    def _request_grant(self, limit: list[str], end: float) -> Steps[Object]:
        pool, begun = self._pool, monotonic()
        patience, has_moved = begun + pool.limits.silence, False
        while True:
            try:
                return (yield from self._ask([*self._words, *limit], None, math.inf))
            except Error as error:
                if self._request and self._request.link and not error.answer:
                    patience = monotonic() + pool.limits.silence  # A node has served until now.
                    if not has_moved:  # A silent member can have used up the whole wait.
                        begun, has_moved = monotonic(), True
                # Even a single attempt passes over members that fail at once.
                patience = min(patience, max(end, begun + _SHORTEST_SEARCH))
                if pool.limits.is_lazy:
                    patience = max(patience, end)
                if not pool.can_repeat(error) or monotonic() >= patience:
                    raise
            yield from sleep(PAUSE)
            limit = _rest(limit, end)

    def _return_grant(self) -> Steps[None]:
        """Waits for the release, because a further request could find the lock taken before."""
        assert self._request
        self._request.cancel()
        self._is_resuming, deadline = False, monotonic() + self._pool.limits.silence
        while isinstance(line := (yield from self._lines.take(deadline)), dict):
            if line["event"] == "end":
                break

    def _release(self) -> Steps[None]:
        """Waits until the lock is free, or has run out."""
        was_held = self.held
        self._cancel()
        if not self._is_inherited() and was_held:
            yield from self._await_release(self._words[1])

    def _end(self, reports_loss: bool) -> Steps[None]:
        try:
            self._detach()
            yield from self._release()
        finally:
            self._abandon()
        if self._loss and reports_loss:
            raise self._error()

    def _abandon(self) -> None:
        """Frees the lock without waiting. A repetition does no harm."""
        self._cancel()
        self._detach()
        self._detach = lambda: None

    def _receive(self, lines: Box[Line], line: Line) -> None:
        is_renewal = isinstance(line, dict) and line["event"] == "lock_renewed"
        if is_renewal and self._look_at < math.inf and lines is self._lines:
            self._renew(cast(Object, line))  # `_catch_up` may be waiting for it.
            line = {"event": "applied"}
        lines.put(line)

    def _catch_up(self) -> float:
        """Waits for the renewals that have arrived while this process was stalled."""
        if monotonic() > self._look_at + PAUSE:
            end = monotonic() + _CATCHING_UP
            while self._left() <= 0 and monotonic() < end and not self._lines_have_ended():
                Box().wait(monotonic() + 0.005)
        return self._left()

    def _lines_have_ended(self) -> bool:
        request = self._request
        return not (request and request.link and request.number in request.link.requests)

    def _follow(self) -> Steps[None]:
        try:
            while self.held or (self._is_released and not self._loss and self._left() > 0):
                self._look_at = self._next_look()
                line = yield from self._lines.take(self._look_at)
                self._finish_release()
                if line is None:
                    assert self._request and self._request.link
                    self._request.link.doubt()
                elif isinstance(line, Error):
                    if not (yield from self._move(line)):
                        break
                elif line["event"] == "lock_renewed":
                    self._renew(line)
                elif line["event"] == "lock_lost":
                    self._loss = "its key was overwritten, or its lease has ended"
                elif line["event"] == "end":
                    if self._confirms_release(line):
                        break
                    self._lines.put(Unreachable(line.get("reason") or "the node has ended it"))
        finally:
            self._pool.holders.pop(self, None)
            if self._loss:
                self._on_loss()
            self._done.put(True)

    def _next_look(self) -> float:
        """A renewal that is overdue is a reason to ask another member."""
        now = monotonic()
        return min(max(self._overdue_at, now + 2 * PAUSE), now + self._left())

    def _move(self, error: Error) -> Steps[bool]:
        """Continues at any member. Returns whether there is a stream to follow."""
        link, self._look_at = self._request and self._request.link, math.inf
        if not (link and link.keeps_locks):
            self._loss = self._loss or str(error)
            return False
        while self.held:
            try:
                words = [*self._words, f"--token={self.token}"]
                self._pool.tasks.spawn(self._leave_if_slow())
                self._renew((yield from self._ask(words, None, monotonic() + self._left())))
                self._look_at = monotonic()
                return True
            except Error as failure:
                if failure.kind in ("conflict", "unsupported", "other_network"):
                    self._loss = None if self._is_released else str(failure)
            yield from sleep(PAUSE)
        if not self._loss:
            yield from self._try_release(["lock_release", self._words[1], str(self.token)], False)
        return False

    def _leave_if_slow(self) -> Steps[None]:
        """Leaves time for another member. This begins once `_move` has made its call."""
        request = self._request
        yield from sleep(self._left() / 2)
        if request and request.link and not request.has_replied:
            request.link.doubt()

    def _renew(self, grant: Object) -> None:
        assert self._request and self._request.link
        left, link = grant["left_ms"] / 1000, self._request.link
        if link.is_remote:
            steady = link.local_time(grant["until_ms"] - grant["left_ms"]) + left * _CERTAIN
            self._deadlines = (steady, time() + steady - monotonic())
        else:
            self._deadlines = (monotonic() + left, grant["until_ms"] / 1000)
        self._overdue_at = self._deadlines[0] - left / 2

    def _left(self) -> float:
        # The grant may have been delayed, and a monotonic clock stops during a suspend.
        steady, wall = self._deadlines
        return min(steady - monotonic(), wall - time())

    def _error(self) -> LockLost:
        return LockLost(f"the lock is lost: {self._loss or 'this process does not hold it'}")


G = TypeVar("G", bound=Hold)


class Locker(Generic[G]):
    """The holds of one lock object, by thread or task. A lost one lasts until its release."""

    def __init__(self, client: Client, key: Key, lease: Duration, wait: Duration | None) -> None:
        self._client = client
        self._terms = key, lease, wait
        self._guards: dict[object, G] = {}

    def _acquire(self, owner: object, guard: G, is_block: bool = False) -> Steps[G]:
        if (former := self._guards.get(owner)) and former._has_left_block():
            self._abandon(owner, former)
        if owner in self._guards:
            raise RuntimeError("this thread or task holds the lock already")
        yield from guard._acquire(*self._terms)
        self._guards[owner] = guard
        if not is_block:  # The end of a block has to find its own hold, even a released one.
            guard._detach = lambda: self._guards.get(owner) is guard and self._guards.pop(owner)
        return guard

    def _release(self, owner: object, reports_loss: bool) -> Steps[None]:
        if not self._guards:
            raise RuntimeError("the lock has not been acquired")
        # As with the locks of the standard library, another thread or task can release it. That may
        # be the holder of a lost one, so the oldest goes first.
        owner = owner if owner in self._guards else next(iter(self._guards))
        guard = self._guards[owner]
        try:
            del self._guards[owner]
            yield from guard._end(reports_loss)
        except BaseException:
            guard._abandon()
            raise

    def _abandon(self, owner: object, guard: G | None = None) -> None:
        """Ends a hold after an interruption, by default that of the owner."""
        if guard := guard or self._guards.get(owner):
            guard._abandon()
            if self._guards.get(owner) is guard:
                del self._guards[owner]


class Kept(Renewed):
    def _register(self, key: Key, value: Any, expire: Duration) -> Steps[None]:
        word, self._data = value_parts(stored(value))
        self._words = ["keep", key_word(key), word, duration_word(expire)]
        self._value, self._expire = value_word(value), seconds_of(expire)
        try:
            yield from self._pool.repeat(lambda limit: self._ask(self._words, self._data, limit))
            self._pool.tasks.spawn(self._follow())
        except BaseException:
            self._cancel()
            self._pool.holders.pop(self, None)
            raise

    def _release(self) -> Steps[None]:
        """Waits until the key is deleted."""
        was_released = self._is_released
        self._cancel()
        if not (was_released or self._is_inherited()):
            yield from self._await_release(self._words[1])

    def _follow(self) -> Steps[None]:
        try:
            while not self._confirms_release(line := (yield from self._next_line())):
                kind = "end" if isinstance(line, Error) else line["event"]
                if kind == "key_lost":
                    self._lose("it was replaced or deleted")
                    break
                if kind == "end" and not (yield from self._move()):
                    break
        finally:
            self._pool.holders.pop(self, None)
            self._done.put(True)

    def _next_line(self) -> Steps[Line]:
        """A renewal that is overdue is a reason to ask another member."""
        while not (line := (yield from self._lines.take(monotonic() + self._expire / 2))):
            assert self._request and self._request.link
            self._request.link.doubt()
        self._finish_release()
        return line

    def _move(self) -> Steps[bool]:
        """Continues at any member. Returns whether there is a stream to follow."""
        pool, key, absent = self._pool, self._words[1], value_word(None)
        while not (self._is_released or pool.is_closed):
            try:
                answer = yield from pool.repeat(partial(self._attempt, ["get", key], False))
                found = value_word(value_of(answer))
                if found not in (absent, self._value):
                    self._lose("it has another value")
                    return False
                yield from self._resume()
                return True
            except Error as error:
                # A conflict is the lease of the last `sync` node, which runs out.
                is_final = error.kind in ("usage", "unsupported", "other_network")
                if is_final or (pool.process and error.kind == "unreachable"):
                    self._lose(str(error))
                    return False
            yield from sleep(5 * PAUSE)
        yield from self._try_release(["set_if", key, self._value, absent], True)
        return False

    def _resume(self) -> Steps[None]:
        try:
            yield from self._ask([*self._words, "--resume"], self._data, math.inf)
        except Error as error:
            if error.kind != "usage":
                raise
            # Nodes up to 0.1.2 cannot compare and write in one step.
            yield from self._ask(self._words, self._data, math.inf)

    def _lose(self, reason: str) -> None:
        if not self._is_released:
            log.warning("the key %s is not kept any more: %s", shown(self._words[1]), reason)
            self._on_loss()


def _rest(limit: list[str], end: float) -> list[str]:
    """The word for what is left of a wait, if that has a limit."""
    return limit and [duration_word(max(end - monotonic(), 0))]


#: The part of a lock's time that is certain by URL, where clocks differ in speed.
_CERTAIN = 0.98
#: Seconds for which a stalled process waits for the thread that reads its renewals.
_CATCHING_UP = 0.25
#: After so many grants that have arrived too late to be of use, the lease counts as too short.
_MAX_LATE_GRANTS = 3
#: Seconds for which a lock looks for a member, however short its wait is.
_SHORTEST_SEARCH = 1.0
