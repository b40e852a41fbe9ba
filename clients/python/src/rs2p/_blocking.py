"""The blocking client."""

from __future__ import annotations

import functools
import select
import threading
from collections.abc import Callable, ItemsView, Iterator, MutableMapping, ValuesView
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, TypeVar

from . import _commands
from ._client import TIMEOUT, Client, Hold, Subscription, hold_words, watch_words
from ._connection import Connection, Steps, T
from ._errors import NotFound
from ._process import Process, Program
from ._values import Event, Key, Message, Object, event_of, message_of

if TYPE_CHECKING:
    from typing_extensions import ParamSpec, Self

    P = ParamSpec("P")
N = TypeVar("N", bound="Node")


def sync(*, program: Program = None, client_timeout: float = TIMEOUT, **options: Any) -> Dictionary:
    """Starts a node of a dictionary that every node stores. It ends with this process.

    The options are those of the program, such as `connect="HOST:PORT"` or `no_leasing=True`; a list
    repeats one. Without `name`, `store` or `config`, the node keeps nothing on disk.

    `program` defaults to RS2P_BIN, then to the program of the wheel, then to the one on PATH. A
    call raises `Unresponsive` after `client_timeout` seconds without a sign of life.
    """
    return _open(Dictionary, Process.node("sync", program, options), client_timeout)


def chord(
    *, program: Program = None, client_timeout: float = TIMEOUT, **options: Any
) -> Dictionary:
    """Starts a node of a ring, in which a few nodes store each key. See `sync` for the options."""
    return _open(Dictionary, Process.node("chord", program, options), client_timeout)


def mesh(*, program: Program = None, client_timeout: float = TIMEOUT, **options: Any) -> Node:
    """Starts a node that only carries messages. See `sync` for the options."""
    return _open(Node, Process.node("mesh", program, options), client_timeout)


def attach(
    name: str | None = None, *, program: Program = None, client_timeout: float = TIMEOUT
) -> Dictionary:
    """Uses a running node of this machine. A mesh node rejects the methods for keys."""
    process = Process.status(name, program, client_timeout)
    return _open(Dictionary, process, client_timeout, owns=False)


def _open(kind: type[N], process: Process, timeout: float, owns: bool = True) -> N:
    try:
        return kind(process.result(timeout), process if owns else None, timeout)
    except BaseException:
        process.kill()
        raise


def _run(steps: Steps[T]) -> T:
    try:
        while True:
            descriptor, writes, seconds = next(steps)
            poll = select.poll()
            poll.register(descriptor, select.POLLOUT if writes else select.POLLIN)
            poll.poll(seconds * 1000)
    except StopIteration as done:
        result: T = done.value
        return result
    finally:
        steps.close()


def _method(command: Callable[P, Steps[T]]) -> Callable[P, T]:
    @functools.wraps(command)
    def method(*args: P.args, **kwargs: P.kwargs) -> T:
        return _run(command(*args, **kwargs))

    return method


class Node(Client):
    """A node with its `id` and `address`. Threads and forked children can share it."""

    command = _method(_commands.command)
    status = _method(_commands.status)
    peers = _method(_commands.peers)
    connect = _method(_commands.connect)
    disconnect = _method(_commands.disconnect)
    send = _method(_commands.send)
    whisper = _method(_commands.whisper)
    send_to = _method(_commands.send_to)
    reply = _method(_commands.reply)

    def messages(self) -> Stream[Message]:
        """Receives messages from now on. The stream raises `Incomplete` once for each gap."""
        return Stream(self, _run(self._dedicate("watch"))[0], message_of)

    def events(self) -> Stream[Event]:
        """Receives all events from now on. In their values, the keys of maps become text."""
        return Stream(self, _run(self._dedicate("watch"))[0], event_of)

    def close(self) -> None:
        """Disconnects, and ends the node if this process has started it."""
        self._disconnect()
        if self._process:
            self._process.stop(self._timeout)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class _Keys(Node):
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


class Dictionary(_Keys, MutableMapping[Key, Any]):
    """The keys of a `sync` network or a ring. Values, `items()` and `values()` are copies."""

    def items(self) -> ItemsView[Key, Any]:
        return self.copy().items()

    def values(self) -> ValuesView[Any]:
        return self.copy().values()

    def watch(self, prefix: Key = "", *, current: bool = False) -> Stream[Event]:
        """Receives the changes of the keys with a prefix; with `current`, their values first."""
        return Stream(self, _run(self._dedicate(*watch_words(prefix, current)))[0], event_of)

    @contextmanager
    def lock(self, key: Key, *, lease: float = 30, wait: float | None = None) -> Iterator[Guard]:
        """Holds a lock during a `with` block. It is not reentrant.

        The node renews the lock, which outlasts a crashed holder by up to `lease` seconds. Raises
        `Conflict` if it is not free within `wait` seconds, and `LockLost` at the end of a block
        during which it was lost.
        """
        connection, grant = _run(self._dedicate(*hold_words(key, lease, wait)))
        try:
            guard = Guard(connection, grant)
            try:
                guard.check()
                yield guard
            finally:
                guard._release()
                guard._follower.join()
        finally:
            connection.close()
        if guard._loss:
            raise guard._error()

    def __getitem__(self, key: Key) -> Any:
        value = _run(_commands.get(self, key))
        if value is None:
            raise NotFound(f"there is no key {key!r}")
        return value

    def __setitem__(self, key: Key, value: Any) -> None:
        self.set(key, value)

    def __delitem__(self, key: Key) -> None:
        self.delete(key)

    def __iter__(self) -> Iterator[Key]:
        return iter(self.ls())

    def __len__(self) -> int:
        return _run(_commands.count(self))


class Stream(Subscription[T]):
    """An iterator for one reader. It ends only after `close`, and raises if the node ends."""

    def get(self, timeout: float | None = None) -> T | None:
        """Returns the next item, or None after `timeout` seconds."""
        return _run(self._next(timeout))

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        item = _run(self._next_unless_closed())
        if item is None:
            raise StopIteration
        return item

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Guard(Hold):
    """A lock with its fencing `token`. The event `lost` is set when the work has to stop."""

    def __init__(self, connection: Connection, grant: Object) -> None:
        super().__init__(connection, grant)
        self.lost = threading.Event()
        steps = self._follow(self.lost.set)
        self._follower = threading.Thread(target=_run, args=[steps], daemon=True)
        self._follower.start()
