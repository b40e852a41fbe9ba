"""Peers and messages."""

from __future__ import annotations

import inspect
import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any, Final

from .. import _blocking, _values
from .._errors import Error, Full, Incomplete, NoPeers, OtherNetwork, Unreachable, Unsupported
from .._tasks import log
from .._values import Event
from . import flags
from ._promise import Listener
from .base import BaseConnection, Message, Protocol

__all__ = ["MeshConnection", "MeshSocket", "Protocol", "max_outgoing"]

MeshConnection = BaseConnection

#: The number of peers that a mesh node dials by itself.
max_outgoing: Final = 4

_MESH = Protocol("mesh", "Plaintext")


class MeshSocket:
    """A mesh node. One thread runs its handlers, and emits `connect(self)` and `message(self)`."""

    _peer: type[BaseConnection] = BaseConnection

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
        #: The client underneath, which also has watches, and in a ring locks.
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
    def routing_table(self) -> dict[bytes, BaseConnection]:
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

    def disconnect(self, handler: BaseConnection) -> None:
        self.node.disconnect(handler.id.decode())

    def request_peers(self) -> None:
        self.node.command("request_peers")

    def send(self, *packets: Any, flag: int = flags.broadcast, type: int | None = None) -> None:
        """Sends a message. Programs for py2p expect no error without peers, so `status` has it."""
        if flag not in (flags.broadcast, flags.whisper) or type not in (None, flag):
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

    def register_handler(self, method: Callable[[Message, BaseConnection], Any]) -> None:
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


def _address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _host_and_port(address: str) -> tuple[str, int]:
    host, _, port = address.rpartition(":")
    return host.strip("[]"), int(port)


_TRANSPORTS = {"Plaintext": "tcp", "SSL": "tls", "ws": "ws"}
_MAX_INBOX = 100_000
