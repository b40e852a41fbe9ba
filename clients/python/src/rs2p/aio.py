"""The client for asyncio, with the functions and methods of `rs2p`.

Open nodes and streams with `async with`, or `await` and later close them. Every call can be
cancelled; a cancelled write may still take effect.
"""

from __future__ import annotations

import asyncio
import functools
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from . import _commands
from ._client import TIMEOUT, Client, Hold, Subscription, hold_words, watch_words
from ._connection import Connection, Steps, T
from ._errors import Unresponsive
from ._process import Process, Program
from ._values import Event, Key, Message, Object, event_of, message_of

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec, Self

    P = ParamSpec("P")
N = TypeVar("N", bound="Node")
R = TypeVar("R", bound="Node | Stream[Any]")

__all__ = ["Dictionary", "Guard", "Node", "Opening", "Stream", "attach", "chord", "mesh", "sync"]


def sync(
    *, program: Program = None, client_timeout: float = TIMEOUT, **options: Any
) -> Opening[Dictionary]:
    """Starts a node of a dictionary that every node stores. See `rs2p.sync` for the options."""
    return Opening(
        lambda: _open(Dictionary, Process.node("sync", program, options), client_timeout)
    )


def chord(
    *, program: Program = None, client_timeout: float = TIMEOUT, **options: Any
) -> Opening[Dictionary]:
    """Starts a node of a ring, in which a few nodes store each key."""
    return Opening(
        lambda: _open(Dictionary, Process.node("chord", program, options), client_timeout)
    )


def mesh(
    *, program: Program = None, client_timeout: float = TIMEOUT, **options: Any
) -> Opening[Node]:
    """Starts a node that only carries messages."""
    return Opening(lambda: _open(Node, Process.node("mesh", program, options), client_timeout))


def attach(
    name: str | None = None, *, program: Program = None, client_timeout: float = TIMEOUT
) -> Opening[Dictionary]:
    """Uses a running node of this machine. A mesh node rejects the methods for keys."""
    status = functools.partial(Process.status, name, program, client_timeout)
    return Opening(lambda: _open(Dictionary, status(), client_timeout, owns=False))


async def _open(kind: type[N], process: Process, timeout: float, owns: bool = True) -> N:
    try:
        ready = await asyncio.to_thread(process.result, timeout)
        return kind(ready, process if owns else None, timeout)
    except BaseException:
        process.kill()
        raise


async def _run(steps: Steps[T]) -> T:
    loop = asyncio.get_running_loop()
    try:
        while True:
            descriptor, writes, seconds = next(steps)
            ready = asyncio.Event()
            (loop.add_writer if writes else loop.add_reader)(descriptor, ready.set)
            timer = loop.call_later(seconds, ready.set)
            try:
                await ready.wait()
            finally:
                timer.cancel()
                (loop.remove_writer if writes else loop.remove_reader)(descriptor)
    except StopIteration as done:
        result: T = done.value
        return result
    finally:
        steps.close()


def _method(
    command: Callable[Concatenate[Client, P], Steps[T]],
) -> Callable[Concatenate[Node, P], Coroutine[Any, Any, T]]:
    @functools.wraps(command)
    async def method(self: Node, /, *args: P.args, **kwargs: P.kwargs) -> T:
        timeouts = self._timeouts
        async with self._permits:
            # Queued commands would otherwise wait for a frozen node one after another.
            if self._timeouts != timeouts:
                raise Unresponsive("the node has not answered an earlier command")
            try:
                return await _run(command(self, *args, **kwargs))
            except Unresponsive:
                self._timeouts += 1
                raise

    return method


class Opening(Generic[R]):
    """A node or stream that `await` or `async with` opens."""

    def __init__(self, start: Callable[[], Awaitable[R]]) -> None:
        self._start = start

    def __await__(self) -> Generator[Any, None, R]:
        return self._start().__await__()

    async def __aenter__(self) -> R:
        self._opened = await self
        return self._opened

    async def __aexit__(self, *_: object) -> None:
        await self._opened.__aexit__()


class Node(Client):
    """A node with its `id` and `address`, for the tasks of one event loop."""

    def __init__(self, ready: Object, process: Process | None, timeout: float) -> None:
        super().__init__(ready, process, timeout)
        self._permits = asyncio.Semaphore(_MAX_COMMANDS)
        self._timeouts = 0

    command = _method(_commands.command)
    status = _method(_commands.status)
    peers = _method(_commands.peers)
    connect = _method(_commands.connect)
    disconnect = _method(_commands.disconnect)
    send = _method(_commands.send)
    whisper = _method(_commands.whisper)
    send_to = _method(_commands.send_to)
    reply = _method(_commands.reply)

    def messages(self) -> Opening[Stream[Message]]:
        """Receives messages from now on. The stream raises `Incomplete` once for each gap."""
        return Opening(lambda: self._subscribe(["watch"], message_of))

    def events(self) -> Opening[Stream[Event]]:
        """Receives all events from now on. In their values, the keys of maps become text."""
        return Opening(lambda: self._subscribe(["watch"], event_of))

    async def close(self) -> None:
        """Disconnects, and ends the node if this process has started it."""
        self._disconnect()
        if self._process:
            await asyncio.to_thread(self._process.stop, self._timeout)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _subscribe(self, words: list[str], parse: Callable[[Object], T | None]) -> Stream[T]:
        connection, _ = await _run(self._dedicate(*words))
        return Stream(self, connection, parse)


class Dictionary(Node):
    """The keys of a `sync` network or a ring. `contains` and `count` replace `in` and `len`."""

    get = _method(_commands.get)
    set = _method(_commands.set)
    set_if = _method(_commands.set_if)
    setdefault = _method(_commands.setdefault)
    update = _method(_commands.update)
    merge = _method(_commands.merge)
    delete = _method(_commands.delete)
    pop = _method(_commands.pop)
    popitem = _method(_commands.popitem)
    clear = _method(_commands.clear)
    ls = _method(_commands.ls)
    copy = _method(_commands.copy)
    contains = _method(_commands.contains)
    count = _method(_commands.count)

    def watch(self, prefix: Key = "", *, current: bool = False) -> Opening[Stream[Event]]:
        """Receives the changes of the keys with a prefix; with `current`, their values first."""
        return Opening(lambda: self._subscribe(watch_words(prefix, current), event_of))

    @asynccontextmanager
    async def lock(
        self, key: Key, *, lease: float = 30, wait: float | None = None
    ) -> AsyncIterator[Guard]:
        """As `rs2p.Dictionary.lock`. Blocking the event loop beyond `remaining` loses the lock."""
        connection, grant = await _run(self._dedicate(*hold_words(key, lease, wait)))
        try:
            guard = Guard(connection, grant)
            try:
                guard.check()
                yield guard
            finally:
                guard._release()
                await guard._follower
        finally:
            connection.close()
        if guard._loss:
            raise guard._error()


class Stream(Subscription[T]):
    """An iterator for one reader. It ends only after `close`, and raises if the node ends."""

    async def get(self, timeout: float | None = None) -> T | None:
        """Returns the next item, or None after `timeout` seconds."""
        return await _run(self._next(timeout))

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        item = await _run(self._next_unless_closed())
        if item is None:
            raise StopAsyncIteration
        return item

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()


class Guard(Hold):
    """A lock with its fencing `token`. The event `lost` is set when the work has to stop."""

    def __init__(self, connection: Connection, grant: Object) -> None:
        super().__init__(connection, grant)
        self.lost = asyncio.Event()
        self._follower = asyncio.create_task(_run(self._follow(self.lost.set)))


#: Commands in progress, each on a connection of its own. Further ones wait.
_MAX_COMMANDS = 32
