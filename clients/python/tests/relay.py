"""A proxy in front of a node, which breaks connections on demand."""

from __future__ import annotations

import select
import socket
import threading
import time
from contextlib import suppress


class Relay:
    """`target` is a URL, or the path of a socket, for which the relay listens at `path`."""

    def __init__(self, target, path=None, rewrite=lambda data: data):
        self.family = socket.AF_UNIX if path else socket.AF_INET
        self.target = target if path else ("127.0.0.1", int(target.rpartition(":")[2]))
        self.rewrite = rewrite
        self.is_down = False
        #: While this is set, it is the answer to each new connection.
        self.status: int | None = None
        self.refused = 0
        #: So many further connections get no answer, as if they had led to a member that hangs.
        self.unanswered = 0
        #: The connections that have come while such a one was still open.
        self.overlapping_dials = 0
        #: Bytes a second in each direction of each connection.
        self.rate = None
        #: The sockets whose data vanishes.
        self.silent = []
        #: While this is clear, the node's data waits in the relay.
        self.answers = threading.Event()
        self.answers.set()
        self.sockets, self.accepted = [], 0
        self.listener = socket.socket(self.family)
        self.listener.bind(path or ("127.0.0.1", 0))
        self.listener.listen(128)
        self.url = None if path else f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def lead_to(self, url):
        """Leaves open connections alone, as a load balancer does."""
        self.target = ("127.0.0.1", int(url.rpartition(":")[2]))

    def cut(self):
        """Ends all connections, and further ones while `is_down`."""
        self.is_down = True
        while self.sockets:
            end(self.sockets.pop())

    def close(self):
        self.cut()
        self.answers.set()
        end(self.listener)

    def accept(self):
        with suppress(OSError):
            while client := self.listener.accept()[0]:
                if status := self.status:
                    threading.Thread(target=self.refuse, args=(client, status), daemon=True).start()
                    continue
                if self.unanswered:
                    self.unanswered -= 1
                    self.ignore(client)
                    continue
                node = socket.socket(self.family)
                self.sockets += [client, node]
                if self.is_down or node.connect_ex(self.target):
                    end(client)
                    continue
                self.accepted += 1
                for ends in ((client, node, False), (node, client, True)):
                    threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def ignore(self, client: socket.socket) -> None:
        """Waits until the client has ended its dial."""
        with client:
            while True:
                ready = select.select([client, self.listener], [], [], 60)[0]
                if client in ready and client.recv(65536):
                    continue
                # The end of one dial and the next one can arrive in either order.
                if client not in ready and not select.select([client], [], [], 0.5)[0]:
                    self.overlapping_dials += 1
                return

    def refuse(self, client: socket.socket, status: int) -> None:
        with suppress(OSError), client:
            client.recv(65536)
            client.sendall(b'HTTP/1.1 %d No\r\nContent-Length: 14\r\n\r\n{"error":"no"}' % status)
            self.refused += 1

    def copy(self, source, sink, is_answer):
        with suppress(OSError):
            while data := source.recv(16384 if self.rate else 65536):
                if source in self.silent:
                    continue
                if self.rate:
                    time.sleep(len(data) / self.rate)
                if is_answer:
                    self.answers.wait()
                sink.sendall(data if is_answer else self.rewrite(data))
        with suppress(OSError):
            if source not in self.silent:
                sink.shutdown(socket.SHUT_WR)


def end(it):
    with suppress(OSError):
        it.shutdown(socket.SHUT_RDWR)
    it.close()
