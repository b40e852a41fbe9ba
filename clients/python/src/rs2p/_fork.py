"""Closes sockets and pipes in a forked child.

The child would otherwise read its parent's answers, and keep its parent's node and locks alive.
"""

from __future__ import annotations

import os
import socket
import threading
import weakref
from typing import IO, Protocol


class Inherited(Protocol):
    def after_fork(self) -> None:
        """Forgets the parent's threads, and replaces the mutexes that they may have held."""


#: Delays a fork in another thread until a new descriptor is in `private`.
lock = threading.RLock()
private: weakref.WeakSet[socket.socket | IO[bytes]] = weakref.WeakSet()
inherited: weakref.WeakSet[Inherited] = weakref.WeakSet()


def _close_private() -> None:
    lock.release()
    for state in list(inherited):
        state.after_fork()
    for file in list(private):
        file.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=lock.acquire, after_in_parent=lock.release, after_in_child=_close_private
    )
