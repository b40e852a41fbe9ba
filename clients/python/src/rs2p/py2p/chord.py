"""A ring, in which a few nodes store each key."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Mapping
from typing import Any

from .. import _blocking
from .._client import TIMEOUT, start
from .._errors import Timeout
from .._tasks import Steps, run
from .._values import Key, Object
from . import _base58
from ._keys import KeySocket
from ._promise import Promise
from .base import BaseConnection, Protocol
from .mesh import max_outgoing

__all__ = ["ChordConnection", "ChordSocket", "Protocol", "get_hashes", "max_outgoing"]

_CHORD = Protocol("chord", "Plaintext")


class ChordConnection(BaseConnection):
    """A peer of a ring node."""

    @property
    def id_10(self) -> int:
        """The id as a number."""
        return _base58.decode(self.id)


class ChordSocket(KeySocket):
    """A ring node that stores data after `join`. Emits `add(self, key)` and `delete(self, key)`.

    A socket that uses a key before it has any connection joins by itself, as a ring of one.
    The ring is available, unless the keyword `partition` or RS2P_PARTITION names another mode.
    """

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

    def get(self, key: Key, ifError: Any = None, timeout: float = 10) -> Any:
        """Returns the value itself, as the manual of py2p describes."""
        return self.getSync(key, ifError, timeout)

    def getSync(self, key: Key, ifError: Any = None, timeout: float = 10) -> Any:
        return Promise(lambda: self.node.get(key, ifError)).get(timeout)

    def apply_delta(self, key: Key, delta: Mapping[Any, Any]) -> Promise:
        return Promise(lambda: self._merge(key, delta))

    def _start(self, **options: Any) -> _blocking.Node:
        program, timeout = options.pop("program", None), options.pop("client_timeout", TIMEOUT)
        # The rings of py2p merge when they meet, and consistent rings do not.
        partition = os.environ.get("RS2P_PARTITION") or "availability"
        options = {"no_join": True, "partition": partition, **options}
        ring = _Ring(run(start("chord", program, timeout, options)))
        ring.may_be_alone = not options.keys() & {"connect", "bootstrap", "lan", "config"}
        return ring


def get_hashes(key: bytes) -> tuple[int, ...]:
    """The five positions of a key on a legacy ring. Digests below 384 bits are scaled to that."""
    names = ("sha1", "sha224", "sha256", "sha384", "sha512")
    digests = (hashlib.new(name, key).digest().ljust(48, b"\0") for name in names)
    return tuple(int.from_bytes(digest, "big") for digest in digests)


class _Ring(_blocking.Dictionary):
    may_be_alone = False
    _has_joined = False

    def _ask(self, *words: str, data: bytes | None = None) -> Steps[Object]:
        uses_keys = words[0] in _ON_KEYS
        if uses_keys and self.may_be_alone and not (yield from self._ask("peers"))["peers"]:
            yield from self._ask("join")
        if uses_keys or words[0] in ("connect", "bootstrap", "join", "unjoin"):
            self.may_be_alone = False
        self._has_joined |= words[0] == "join"
        try:
            return (yield from super()._ask(*words, data=data))
        except Timeout as error:
            if uses_keys and not self._has_joined:
                error.args = (f"{error}. At least one socket of a ring has to call join()",)
            raise


_ON_KEYS = frozenset(
    [
        *["get", "set", "set_if", "get_many", "update", "delta", "pop", "popitem", "clear"],
        *["len", "ls", "ls_page", "items", "items_page"],
    ]
)
