"""One connection to a node, which carries concurrent calls, watches and locks.

A thread reads it. While there is only one call, its caller reads instead, which saves two thread
switches. A node of release 0.1.1 or earlier has no numbered calls: a link to it carries one call.
"""

from __future__ import annotations

import json
import math
import socket
import threading
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from json.encoder import encode_basestring
from time import monotonic
from typing import Protocol, Union

from . import _fork
from ._errors import Error, TooLarge, Unreachable, Unresponsive, Unsupported, error_of
from ._tasks import Box, start_thread
from ._values import Object, utf8, value_word
from ._wire import CHUNK, NO_SIGPIPE, Wire

Line = Union[Object, Error]
#: Receives the events of a stream with their sizes, or the error that ends it.
Sink = Callable[[Line, int], None]


class Request(Box[Line]):
    """A call. The box receives its answer, and `sink` the events that follow.

    `data` is a binary value, which replaces the empty word in its place.
    """

    link: Link | None = None
    number = 0
    has_replied = False
    is_cancelled = False
    #: Whether the stream continues at another member when the client leaves this one.
    moves = False
    #: Whether the call continues a lock or a kept key, which only their holder may cancel.
    resumes = False

    def __init__(
        self, words: Sequence[str], data: bytes | None = None, sink: Sink | None = None
    ) -> None:
        super().__init__()
        self.words, self.data, self.sink = words, data, sink

    def cancel(self) -> None:
        """Ends the call, which also frees its lock or key. This never blocks."""
        if self.link:
            self.link.cancel(self)

    def subscribe(self, wake: Callable[[], object]) -> bool:
        if self.link:
            self.link.attend(lasts=True)
        return super().subscribe(wake)

    def wait(self, deadline: float) -> None:
        if not (self.link and self.link.read_for(self, deadline)):
            super().wait(deadline)

    def deliver(self, line: Line, size: int) -> None:
        if self.sink and self.has_replied:
            self.sink(line, size)
        elif isinstance(line, Error) or "event" not in line:
            self.has_replied = True
            self.put(line)

    def encode(self, has_numbers: bool) -> bytes:
        """A numbered call lacks its beginning."""
        words, data = self.words, self.data
        if not has_numbers:
            if words[0] in _NEW or " ".join(words[:2]).startswith("update --expire="):
                raise Unsupported(_TOO_OLD)
            words = ["watch"] if words[0] == "watch_messages" else words
            if data is not None:
                at = 3 if words[0] == "set_if" else 2
                words = [*words[:at], value_word(data), *words[at + 1 :]]
            return utf8(f"[{','.join(map(encode_basestring, words))}]\n")
        text = utf8(f'"words":[{",".join(map(encode_basestring, words))}]')
        # The node would end the connection, and with it the calls of others.
        if len(text) > _LONGEST_REQUEST or (data and len(data) > _LARGEST_VALUE):
            raise TooLarge("a value has at most 16 MiB, and a call 34 MiB")
        return text + b"}\n" if data is None else b'%b,"bytes":%d}\n%b' % (text, len(data), data)


class Owner(Protocol):
    def on_room(self, link: Link) -> None: ...
    def on_health(self, link: Link) -> None: ...
    def on_close(self, link: Link) -> None: ...


class Link:
    def __init__(self, wire: Wire, greeting: Object, name: str, silence: float, owner: Owner):
        self.name = name
        self.health = greeting
        self.has_numbers = greeting["reply"] == "hello"
        self.is_ring = greeting.get("layer") in ("chord", "seed")
        self.is_remote = wire.is_remote
        #: Whether a lock can continue after the end of this link.
        self.keeps_locks = self.has_numbers and bool(greeting.get("keeps_locks"))
        self.error: Error | None = None
        self.requests: dict[int, Request] = {}
        self.streams = 0
        self._wire, self._silence, self._owner = wire, silence, owner
        self._tick = min(silence / 5, 1.0)
        self._instant = wire.duplicate(0)
        wire.socket.settimeout(self._tick)
        self._mutex = threading.RLock()
        self._number = 0
        self._is_retired = False
        #: The threads that are reading and sending.
        self._reader: int | None = None
        self._sender: int | None = None
        self._wants_thread = False
        self._bell: Box[bool] = Box()
        self._unsent: deque[bytes] = deque()
        self._abandoned: deque[Request] = deque()
        self._chunks: list[bytes] = []
        self._searched = 0
        #: A line whose binary value has not arrived yet.
        self._head: Object | None = None
        self._active_at = monotonic()
        self._is_overdue = False
        self._clock = (math.inf, 0.0)
        if "now_ms" in greeting:
            self._clock = (greeting["asked_at"] - greeting["now_ms"] / 1000, monotonic())
        with _fork.lock:
            _fork.inherited.add(self)

    def serve(self) -> None:
        start_thread(self._serve)

    def is_usable(self) -> bool:
        """A signal handler cannot use the link of the call that it has interrupted."""
        me = threading.get_ident()
        return not (self.error or self._is_retired or me == self._reader or me == self._sender)

    def start(self, request: Request, is_write: bool) -> bool:
        """Sends a call. Returns False if nothing was sent."""
        if self.requests and not self._has_room(request):
            return False
        data = request.encode(self.has_numbers)
        if is_write and self.is_remote and self.is_usable():
            # TCP accepts data for a peer that has closed, whose outcome would count as unknown.
            self._read_idle()
        with self._mutex:
            if (self.requests and not self._has_room(request)) or not self.is_usable():
                return False
            number = self._number = self._number + 1
            request.link, request.number = self, number
            self.requests[number] = request
            self.streams += request.sink is not None
            if self._send(b'{"call":%d,%b' % (number, data) if self.has_numbers else data):
                return True
            del self.requests[number]
            request.link = None
        self.close(self._ended())
        return False

    def cancel(self, request: Request) -> None:
        with self._mutex:
            if request.is_cancelled or self.requests.get(request.number) is not request:
                return
            request.is_cancelled = True
            if self.has_numbers or request.words[0] == "hold":
                self._send(b'{"cancel":%d}\n' % request.number if self.has_numbers else b"unlock\n")
                self.attend()
                return
        self.close(Unreachable("the call was cancelled"))

    def abandon(self, request: Request) -> None:
        """Cancels a stream soon. The garbage collector can call this at any point."""
        self._abandoned.append(request)

    def retire(self) -> None:
        """Ends the streams that can move, and then the link, once its other calls are done."""
        with self._mutex:
            self._is_retired = True
            moving = [it for it in self.requests.values() if self._can_move(it)]
            for request in moving:
                # To cancel a granted lock or a kept key would free it.
                name, is_new = request.words[0], not (request.has_replied or request.resumes)
                if name == "watch" or (name == "hold" and is_new):
                    self.cancel(request)
                self._forget(request)
        for request in moving:
            request.deliver(Unreachable(f"the node {self.name} does not serve"), 0)
        self._close_if_done()

    def close(self, error: Error) -> None:
        """Fails all calls. The thread closes the descriptors, once nobody reads them."""
        with self._mutex:
            if self.error:
                return
            self.error = error
            requests, self.requests, self.streams = self.requests, {}, 0
            self.hang_up()
        self._bell.put(True)
        self._owner.on_close(self)
        for request in requests.values():
            request.deliver(error.copy(), 0)

    def hang_up(self) -> None:
        """Ends the connection, which its reader then notices."""
        with suppress(OSError):
            self._instant.shutdown(socket.SHUT_RDWR)

    def after_fork(self) -> None:
        self._mutex = threading.RLock()
        self.error = Unreachable("the connection belongs to the parent process")
        self.requests = {}

    def local_time(self, sent_ms: int) -> float:
        """The monotonic time at which the node has sent a line with this time of its clock.

        The line that has had the shortest way shows how the clocks differ. A later line may have
        waited in a buffer, so the time of its arrival would extend a lock.
        """
        now, (offset, measured_at) = monotonic(), self._clock
        offset = min(now - sent_ms / 1000, offset + _DRIFT * (now - measured_at))
        self._clock = offset, now
        return sent_ms / 1000 + offset

    def attend(self, lasts: bool = False) -> None:
        """Has the thread read. If that `lasts`, it does not pause between calls."""
        self._wants_thread |= lasts
        if self._reader is None and not self._bell.items:
            self._bell.put(True)

    def read_for(self, request: Request, deadline: float) -> bool:
        """Reads in this thread, if no other call would depend on that. Returns whether it did."""
        if len(self.requests) == 1 and not request.sink and deadline - monotonic() > self._tick:
            me, self._wants_thread = threading.get_ident(), False
            try:
                if self._begin_reading(me):
                    self._pump(self._wire.socket, request)
                    return True
            finally:
                self._end_reading(me)
        self.attend()
        return False

    def _can_move(self, request: Request) -> bool:
        """In a `sync` network, a lock or a kept key rests on the lease of this node."""
        is_free = self.is_ring or request.words[0] == "watch" or not request.has_replied
        return request.moves and self.has_numbers and is_free

    def _has_room(self, request: Request) -> bool:
        if not self.has_numbers:
            return not self.requests
        return request.sink is not None or len(self.requests) - self.streams < _MAX_CALLS

    def _send(self, data: bytes) -> bool:
        """Never blocks. Returns False if the connection has ended. The caller has the mutex."""
        sent: list[int] = []
        try:
            self._sender = threading.get_ident()
            data = self._wire.encrypt(data)
            if not self._unsent:
                try:
                    # Ctrl-C can come between a call and an assignment, but not within `extend`.
                    sent.extend(map(self._instant.send, (data,), (NO_SIGPIPE,)))
                except BlockingIOError:
                    pass
                except OSError:
                    return False
            if sent != [len(data)]:
                self._unsent.append(data[sum(sent) :])
                if len(self._unsent) == 1:
                    start_thread(self._send_rest)
            return True
        except BaseException:
            if sent != [len(data)]:
                self.hang_up()
            raise
        finally:
            self._sender = None

    def _send_rest(self) -> None:
        # After an error, the reader may still get the node's reason, such as a line over its limit.
        with suppress(OSError), self._wire.duplicate(self._tick) as sender:
            while not self.error:
                rest = memoryview(self._unsent[0])
                while rest and not self.error:
                    with suppress(socket.timeout):
                        rest = rest[sender.send(rest, NO_SIGPIPE) :]
                with self._mutex:
                    self._unsent.popleft()
                    if not self._unsent:
                        return

    def _serve(self) -> None:
        me = threading.get_ident()
        try:
            while not self.error:
                self._bell.items.clear()
                if self._begin_reading(me):
                    while not self.error and (self.requests or self._wants_thread):
                        self._pump(self._wire.socket)
                        while self._abandoned:
                            self._abandoned.popleft().cancel()
                    self._read_available()
                    self._end_reading(me)
                self._bell.wait(monotonic() + self._tick)
        finally:
            self.close(self._ended())
            while self._reader not in (None, me):
                Box().wait(monotonic() + 0.01)
            with self._mutex:
                self._instant.close()
                self._wire.socket.close()

    def _read_idle(self) -> None:
        me = threading.get_ident()
        try:
            if self._begin_reading(me):
                self._read_available()
        finally:
            self._end_reading(me)

    def _read_available(self) -> None:
        while not self.error and self._pump(self._instant):
            pass

    def _begin_reading(self, me: int) -> bool:
        with self._mutex:
            if self._reader is None and not self.error:
                self._reader = me
                return True
            return False

    def _end_reading(self, me: int) -> None:
        with self._mutex:
            if self._reader == me:
                self._reader = None
            if self.requests:
                self.attend()

    def _pump(self, source: socket.socket, expected: Request | None = None) -> bool:
        """Receives once, and delivers. Returns whether there was data."""
        try:
            if not self._chunks:
                # Ctrl-C can come between a call and an assignment, but not within `extend`.
                self._chunks.extend(map(source.recv, (CHUNK,)))
        except OSError as error:
            if isinstance(error, BlockingIOError) or error.args == ("timed out",):
                self._check_silence()
            elif error.errno:
                self.close(self._ended())
            else:
                raise  # A signal handler has raised it.
            return False
        self._active_at, self._is_overdue = monotonic(), False
        try:
            data = self._chunks.pop()
            if not (expected and self._take_reply(expected, data)):
                self._parse(data)
        except (OSError, ValueError, KeyError) as error:
            self.close(self._ended(f": {error}"))
        except BaseException:
            self.close(self._ended(": its reader was interrupted"))
            raise
        return True

    def _check_silence(self) -> None:
        # This process may have been the one that paused, so the node gets one more look.
        if self._is_overdue:
            text = f"the node {self.name} has shown no sign of life for {self._silence:g} s"
            self.close(Unresponsive(text))
        self._is_overdue = monotonic() - self._active_at >= self._silence - self._tick

    def _take_reply(self, request: Request, data: bytes) -> bool:
        """Most replies arrive alone and in one piece. This path saves much of their CPU time."""
        if self._wire.tls or self._wire.buffer or self._head:
            return False
        head, newline, value = data.partition(b"\n")
        if not (newline and head.startswith(b'{"call":%d,"reply"' % request.number)):
            return False
        reply = _parse_json(head.decode())[0]
        if reply.get("bytes", 0) != len(value):
            return False
        if reply.pop("bytes", None) is not None:
            reply["value"] = value
        del reply["call"]
        with self._mutex:
            self.requests.pop(request.number, None)
        request.items.append(reply)
        self._close_if_done()
        return True

    def _parse(self, data: bytes) -> None:
        if not data:
            return self.close(self._ended())
        with self._mutex:
            self._wire.decrypt(data)
        buffer = self._wire.buffer
        if len(buffer) > _LONGEST_ANSWER:
            raise ValueError("an answer has more than 1 GiB")
        while buffer:
            if line := self._head:
                if len(buffer) < (size := line["bytes"]):
                    break
                del line["bytes"]
                line["value"], self._head = bytes(buffer[:size]), None
            elif size := buffer.find(b"\n", self._searched) + 1:
                line, self._searched = _parse_json(buffer[:size].decode())[0], 0
                if "bytes" in line and "call" in line:
                    if line["bytes"]:
                        self._head = line
                    else:
                        del line["bytes"]
                        line["value"] = b""
            else:
                self._searched = len(buffer)
                break
            del buffer[:size]
            if not self._head:
                self._dispatch(line, size)
        return None

    def _dispatch(self, line: Object, size: int) -> None:
        event = line.get("event")
        if event == "heartbeat":
            if "now_ms" in line:
                self.local_time(line["now_ms"])
            if self.health.get("ready") is False:
                self._owner.on_health(self)
        elif not self.has_numbers:
            line.pop("text", None)  # With heartbeats, the node adds what the program would print.
            self._deliver(self._number, _END if line.get("reply") == "unlock" else line, size)
        elif "call" in line:
            self._deliver(line.pop("call"), line, size)
        elif event == "health":
            self.health = line
            self._owner.on_health(self)
        elif "error" in line:
            self.close(error_of(line))

    def _deliver(self, number: int, line: Object, size: int) -> None:
        with self._mutex:
            if (request := self.requests.get(number)) is None:
                return
            if event := line.get("event"):
                is_last = event == "end"
                if event in ("lock_renewed", "key_renewed") and self.has_numbers:
                    self._send(b"\n")  # The node renews only for a client that is alive.
            else:
                is_last = not request.sink or "error" in line
            if is_last:
                self._forget(request)
                if request.sink and not self.has_numbers:
                    self._is_retired = True
        request.deliver(line, size)
        if is_last:
            self._close_if_done()
            self._owner.on_room(self)

    def _forget(self, request: Request) -> None:
        del self.requests[request.number]
        self.streams -= request.sink is not None

    def _close_if_done(self) -> None:
        if self._is_retired and not self.requests:
            self.close(self._ended())

    def _ended(self, reason: str = "") -> Error:
        return Unreachable(f"the connection to the node {self.name} has ended{reason}")


_END = {"event": "end"}
#: The commands that came together with numbered calls.
_NEW = frozenset(["incr", "ttl", "expire", "get_many", "keep"])
_TOO_OLD = "the node runs an earlier release of rs2p, which lacks this function: upgrade it"
_parse_json = json.JSONDecoder().raw_decode
#: Calls in progress on one link, besides streams. Further ones wait in the client.
_MAX_CALLS = 1024
_LARGEST_VALUE = 16 << 20
_LONGEST_REQUEST = (34 << 20) - 100
_LONGEST_ANSWER = 1 << 30
#: The part by which the speeds of two clocks can differ.
_DRIFT = 0.001
