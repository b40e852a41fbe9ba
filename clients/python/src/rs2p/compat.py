"""The classes of py2p, on top of an rs2p node.

`rs2p.py2p` has them as the manual of py2p describes them. These things differ from py2p:

- Further keywords of a constructor are options of the program. An address that other machines
  can reach needs `key=FILE`, or `insecure=True` for legacy peers.
- `bootstrap` needs `seeds`, because there are no built-in hosts.
- `connect` waits for the handshake, and `join` for the node's share of the data.
- A message is a broadcast or a whisper, and its sub-flag is the same. Handlers do not receive the
  messages of the protocols.
- `max_outgoing` is the node's number of dialled peers. Assigning to it has no effect.
- `ifError` replaces only an absent value. A read without an answer raises.
"""

from __future__ import annotations

import enum
import functools
import hashlib
import inspect
import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent import futures
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple, TypeVar, overload

from . import _blocking, _values
from ._errors import (
    Conflict,
    Error,
    Full,
    Incomplete,
    NoPeers,
    OtherNetwork,
    Timeout,
    Unreachable,
    Unsupported,
)
from ._tasks import log
from ._values import Event, Key

S = TypeVar("S", bound="MeshSocket")
Listener = Callable[..., Any]

#: The number of peers that a mesh node dials by itself.
max_outgoing: Final = 4


class flags(enum.IntEnum):
    """The kinds of message that applications send."""

    broadcast = 0
    whisper = 2


class Protocol(NamedTuple):
    """The name of a network, and its transport: `Plaintext`, `SSL` or `ws`."""

    subnet: str
    encryption: str

    @property
    def id(self) -> bytes:
        digest = hashlib.sha256(f"{self.subnet}{self.encryption}0.7".encode()).digest()
        return _base58(int.from_bytes(digest, "big"))


class metatuple(NamedTuple):
    """The author of a write, and its time."""

    owner: bytes
    timestamp: int


class Leased(Conflict, KeyError):
    """Another node has the lease of the key."""


@dataclass(frozen=True)
class Connection:
    """A peer. Only the entries of `routing_table` have `addr` and `outgoing`."""

    server: MeshSocket = field(repr=False)
    id: bytes
    addr: tuple[str, int] | None = field(default=None, compare=False)
    outgoing: bool | None = field(default=None, compare=False)

    def send(self, flag: int, type: int, *packets: Any) -> None:
        if flag != flags.whisper or type != flags.whisper:
            raise Unsupported("a message to one peer needs flags.whisper as both flags")
        self.server.node.send_to(self.id.decode(), *packets)


class ChordConnection(Connection):
    """A peer of a ring node."""

    @property
    def id_10(self) -> int:
        """The id as a number."""
        return functools.reduce(lambda number, it: number * 58 + _DIGITS.index(it), self.id, 0)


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
        return _base58(self.time)

    def reply(self, *packets: Any) -> None:
        self.server.node.send_to(self.sender.decode(), *packets)


class Promise(futures.Future[Any]):
    """The result of a function that runs in a thread."""

    def __init__(self, work: Callable[[], Any]) -> None:
        super().__init__()
        self.set_running_or_notify_cancel()
        threading.Thread(target=self._settle, args=[work], daemon=True).start()

    def get(self, timeout: float | None = None) -> Any:
        self.wait(timeout)
        if not self.done():
            raise Timeout(f"there was no answer within {timeout} s")
        return self.result()

    def wait(self, timeout: float | None = None) -> None:
        futures.wait([self], timeout)

    def then(self, success: Listener | None = None, failure: Listener | None = None) -> Promise:
        def follow() -> Any:
            if failure and self.exception():
                return failure(self.exception())
            return success(self.result()) if success else self.result()

        return Promise(follow)

    def catch(self, failure: Listener) -> Promise:
        return self.then(None, failure)

    def _settle(self, work: Callable[[], Any]) -> None:
        try:
            result = work()
            self.set_result(result.result() if isinstance(result, Promise) else result)
        except Exception as error:
            self.set_exception(error)


_MESH, _SYNC, _CHORD = (Protocol(name, "Plaintext") for name in ("mesh", "sync", "chord"))


class MeshSocket:
    """A mesh node. One thread runs its handlers, and emits `connect(self)` and `message(self)`."""

    _peer: type[Connection] = Connection

    def __init__(
        self,
        addr: str,
        port: int,
        prot: Protocol = _MESH,
        out_addr: tuple[str, int] | None = None,
        debug_level: int = 0,
        **options: Any,
    ) -> None:
        if prot.encryption not in _TRANSPORTS:
            raise ValueError(f"the encryption is one of {', '.join(_TRANSPORTS)}")
        #: The client underneath, which also has locks and watches.
        self.node = self._start(
            listen=_address(addr, port),
            advertise=out_addr and _address(*out_addr),
            subnet=prot.subnet,
            transport=_TRANSPORTS[prot.encryption],
            **options,
        )
        self.protocol = prot
        self.debug_level = debug_level
        self.id = self.node.id.encode()
        advertised = self.node.status()["advertised"] or self.node.address
        self.out_addr = out_addr or _host_and_port(advertised)
        self._inbox: deque[Message] = deque()
        self._handlers: list[Listener] = []
        self._listeners: list[tuple[str, Listener, bool]] = []
        self._problems: deque[Exception] = deque(maxlen=100)
        self._end: Error | None = None
        self._peers: set[str] = set()
        threading.Thread(target=self._dispatch, args=[self.node.events()], daemon=True).start()

    @property
    def status(self) -> str | list[Exception]:
        """`"Nominal"`, or the last errors that no caller has received."""
        return list(self._problems) or "Nominal"

    @property
    def routing_table(self) -> dict[bytes, Connection]:
        peers = (
            self._peer(self, peer["id"].encode(), _host_and_port(peer["addr"]), peer["outgoing"])
            for peer in self.node.peers()
        )
        return {peer.id: peer for peer in peers}

    @property
    def awaiting_ids(self) -> list[None]:
        """One placeholder for each connection whose handshake is not done."""
        return [None] * int(self.node.status()["opening"])

    @property
    def outgoing(self) -> Iterator[bytes]:
        return (peer.id for peer in self.routing_table.values() if peer.outgoing)

    @property
    def incoming(self) -> Iterator[bytes]:
        return (peer.id for peer in self.routing_table.values() if not peer.outgoing)

    def connect(self, addr: str, port: int, id: bytes | None = None) -> bool | None:
        """Returns False for this node, a connected `id`, or a node of another network."""
        if (addr, port) == self.out_addr or id in self.routing_table:
            return False
        try:
            self.node.connect(_address(addr, port))
        except OtherNetwork as error:
            self._report(error)
            return False
        except Error as error:
            if error.kind == "failed":
                raise Unreachable(str(error), error.answer) from None  # An OSError, as in py2p.
            raise
        return None

    def disconnect(self, handler: Connection) -> None:
        self.node.disconnect(handler.id.decode())

    def request_peers(self) -> None:
        self.node.command("request_peers")

    def send(self, *packets: Any, flag: int = flags.broadcast, type: int | None = None) -> None:
        """Sends a message. Programs for py2p expect no error without peers, so `status` has it."""
        if flag not in list(flags) or type not in (None, flag):
            raise Unsupported("`flag` and `type` are both flags.broadcast or both flags.whisper")
        try:
            (self.node.whisper if flag == flags.whisper else self.node.send)(*packets)
        except NoPeers as error:
            self._report(error)

    def recv(self, quantity: int = 1) -> Message | list[Message] | None:
        """Returns the oldest message or None at once; for another quantity than 1, a list."""
        messages: list[Message] = []
        with suppress(IndexError):
            while len(messages) < quantity:
                messages.append(self._inbox.popleft())
        if self._end and not messages:
            raise self._end
        return next(iter(messages), None) if quantity == 1 else messages

    def register_handler(self, method: Callable[[Message, Connection], Any]) -> None:
        """Adds a handler, which consumes a message by returning a true value."""
        try:
            inspect.signature(method).bind(None, None)
        except TypeError as error:
            raise ValueError("a handler takes a message and a connection") from error
        self._handlers.append(method)

    def on(self, event: str, f: Listener | None = None) -> Listener:
        """Adds a listener, or returns a decorator that does."""
        return self._listen(event, f, once=False)

    def once(self, event: str, f: Listener | None = None) -> Listener:
        """As `on`, for the next event only."""
        return self._listen(event, f, once=True)

    def remove_listener(self, event: str, f: Listener) -> None:
        for entry in self._listeners.copy():
            if entry[:2] == (event, f):
                self._listeners.remove(entry)

    def emit(self, event: str, *args: Any) -> None:
        for name, listener, once in self._listeners.copy():
            if name == event:
                if once:
                    self.remove_listener(name, listener)
                listener(*args)

    def close(self) -> None:
        self.node.close()

    def _start(self, **options: Any) -> _blocking.Node:
        return _blocking.mesh(**options)

    def _listen(self, event: str, listener: Listener | None, once: bool) -> Listener:
        if listener is None:
            return lambda decorated: self._listen(event, decorated, once)
        self._listeners.append((event, listener, once))
        return listener

    def _dispatch(self, events: Iterator[Event]) -> None:
        try:
            for event in events:
                try:
                    self._on_event(event)
                except Exception as error:
                    self._report(error)
        except Error as error:
            self._end = error
            self._report(error)

    def _on_event(self, event: Event) -> None:
        if received := _values.message_of(event.fields):
            self._on_message(received)
        elif event.kind == "connect":
            is_first = not self._peers
            self._peers.add(event.fields["peer"])
            if is_first:
                self.emit("connect", self)
        elif event.kind == "disconnect":
            self._peers.discard(event.fields["peer"])
        elif event.kind == "unsubscribed":
            raise Incomplete(event.fields["reason"])
        elif event.kind == "update" and event.key is not None:
            meta = metatuple(event.fields["owner"].encode(), event.fields["timestamp"])
            self.emit("update", self, _bytes(event.key), event.value, meta)
        elif event.kind in ("add", "delete") and event.key is not None:
            self.emit(event.kind, self, _bytes(event.key))

    def _on_message(self, it: _values.Message) -> None:
        message = Message(self, (it.flag, *it.packets), it.sender.encode(), it.id.encode(), it.time)
        peer = self._peer(self, it.via.encode())
        if not any(handler(message, peer) for handler in self._handlers):
            if len(self._inbox) >= _MAX_INBOX:
                raise Full(f"a message was dropped, because {_MAX_INBOX} wait for `recv`")
            self._inbox.append(message)
            self.emit("message", self)

    def _report(self, error: Exception) -> None:
        self._problems.append(error)
        log.warning("%s", error, exc_info=not isinstance(error, Error))


class _KeySocket(MeshSocket):
    """The methods for keys. Listings and events have keys as bytes."""

    node: _blocking.Dictionary

    def set(self, key: Key, data: Any) -> None:
        """Sets a key; None deletes it."""
        with _leases():
            if data is None:
                self.node.pop(key, None)
            else:
                self.node[key] = data

    def update(self, update_dict: Any = (), **more: Any) -> None:
        pairs = update_dict.items() if hasattr(update_dict, "items") else update_dict
        for key, value in [*pairs, *more.items()]:
            self.set(key, value)

    def setdefault(self, key: Key, default: Any = None) -> Any:
        with _leases():
            return self.node.setdefault(key, default)

    def clear(self) -> None:
        with _leases():
            self.node.clear()

    def pop(self, key: Key, *default: Any) -> Any:
        with _leases():
            return self.node.pop(key, *default)

    def popitem(self) -> tuple[bytes, Any]:
        key, value = self.node.popitem()
        return _bytes(key), value

    def copy(self) -> dict[bytes, Any]:
        return {_bytes(key): value for key, value in self.node.items()}

    def keys(self) -> Iterator[bytes]:
        return map(_bytes, self.node)

    def values(self) -> Iterator[Any]:
        return iter(self.node.values())

    def items(self) -> Iterator[tuple[bytes, Any]]:
        return iter(self.copy().items())

    __setitem__ = set
    __iter__ = keys

    def __getitem__(self, key: Key) -> Any:
        return self.node[key]

    def __delitem__(self, key: Key) -> None:
        self.pop(key)

    def __contains__(self, key: Key) -> bool:
        return key in self.node

    def __len__(self) -> int:
        return len(self.node)

    def _merge(self, key: Key, delta: Mapping[Any, Any]) -> Any:
        # The node rejects this, too, but its error has no kind of its own.
        if not isinstance(self.node.get(key, {}), dict):
            raise TypeError(f"the value of {key!r} is not a dict")
        with _leases():
            return self.node.merge(key, delta)


class SyncSocket(_KeySocket):
    """A replicated dictionary. Emits `update(self, key, value, meta)` and `delete(self, key)`.

    `leasing` can also be the third argument, as in the manual of js2p. The others then follow it.
    """

    @overload
    def __init__(
        self,
        addr: str,
        port: int,
        prot: Protocol = ...,
        out_addr: tuple[str, int] | None = None,
        debug_level: int = 0,
        leasing: bool = True,
        **options: Any,
    ) -> None: ...

    @overload
    def __init__(
        self, addr: str, port: int, leasing: bool, /, *args: Any, **options: Any
    ) -> None: ...

    def __init__(self, addr: str, port: int, *args: Any, **options: Any) -> None:
        if args and isinstance(args[0], bool):
            if "leasing" in options:
                raise TypeError("`leasing` is given twice")
            args, options["leasing"] = args[1:], args[0]
        self._open(addr, port, *args, **options)

    def _open(
        self,
        addr: str,
        port: int,
        prot: Protocol = _SYNC,
        out_addr: tuple[str, int] | None = None,
        debug_level: int = 0,
        leasing: bool = True,
        **options: Any,
    ) -> None:
        super().__init__(addr, port, prot, out_addr, debug_level, no_leasing=not leasing, **options)
        self.protocol = prot._replace(subnet=f"{prot.subnet}{leasing:d}")

    def get(self, key: Key, ifError: Any = None) -> Any:
        return self.node.get(key, ifError)

    def apply_delta(self, key: Key, delta: Mapping[Any, Any]) -> None:
        self._merge(key, delta)

    def _start(self, **options: Any) -> _blocking.Node:
        return _blocking.sync(**options)


class ChordSocket(_KeySocket):
    """A ring node that stores data after `join`. Emits `add(self, key)` and `delete(self, key)`."""

    _peer = ChordConnection

    def __init__(
        self,
        addr: str,
        port: int,
        prot: Protocol = _CHORD,
        out_addr: tuple[str, int] | None = None,
        debug_level: int = 0,
        **options: Any,
    ) -> None:
        super().__init__(addr, port, prot, out_addr, debug_level, **options)

    @property
    def addr(self) -> tuple[str, int]:
        return self.out_addr

    @property
    def id_10(self) -> int:
        return int(self.node.command("ring")["position"])

    def join(self) -> None:
        self.node.command("join")

    def unjoin(self) -> None:
        self.node.command("unjoin")

    def get(self, key: Key, ifError: Any = None, timeout: float = 10) -> Promise:
        return Promise(lambda: self.getSync(key, ifError, timeout))

    def getSync(self, key: Key, ifError: Any = None, timeout: float = 10) -> Any:
        return Promise(lambda: self.node.get(key, ifError)).get(timeout)

    def apply_delta(self, key: Key, delta: Mapping[Any, Any]) -> Promise:
        return Promise(lambda: self._merge(key, delta))

    def _start(self, **options: Any) -> _blocking.Node:
        return _blocking.chord(no_join=True, **options)


def get_hashes(key: bytes) -> tuple[int, ...]:
    """The five positions of a key on a legacy ring. Digests below 384 bits are scaled to that."""
    names = ("sha1", "sha224", "sha256", "sha384", "sha512")
    digests = (hashlib.new(name, key).digest().ljust(48, b"\0") for name in names)
    return tuple(int.from_bytes(digest, "big") for digest in digests)


def bootstrap(
    socket_type: type[S],
    proto: Protocol,
    addr: str,
    port: int,
    *args: Any,
    seeds: Sequence[str],
    **options: Any,
) -> S:
    """Starts a socket that finds its network through `seeds`, each given as `HOST:PORT`."""
    socket = socket_type(addr, port, proto, *args, **options)
    try:
        socket.node.command("bootstrap", *seeds)
    except BaseException:
        socket.close()
        raise
    return socket


@contextmanager
def _leases() -> Iterator[None]:
    try:
        yield
    except Conflict as error:
        raise Leased(str(error), error.answer) from None


def _address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _host_and_port(address: str) -> tuple[str, int]:
    host, _, port = address.rpartition(":")
    return host.strip("[]"), int(port)


def _bytes(key: Key) -> bytes:
    return key.encode() if isinstance(key, str) else key


def _base58(number: int) -> bytes:
    rest, digit = divmod(number, 58)
    return (_base58(rest) if rest else b"") + _DIGITS[digit : digit + 1]


_DIGITS = b"123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
_TRANSPORTS = {"Plaintext": "tcp", "SSL": "tls", "ws": "ws"}
_MAX_INBOX = 100_000
