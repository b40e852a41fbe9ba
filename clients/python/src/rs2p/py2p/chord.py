"""A ring, in which a few nodes store each key."""

from __future__ import annotations

from typing import Any

from .. import _blocking, compat
from .._client import TIMEOUT, start
from .._errors import Timeout
from .._tasks import Steps, run
from .._values import Key, Object
from ..compat import ChordConnection, Protocol, get_hashes, max_outgoing
from ._operators import Operators

__all__ = ["ChordConnection", "ChordSocket", "Protocol", "get_hashes", "max_outgoing"]


class ChordSocket(compat.ChordSocket, Operators):
    """A socket that uses a key before it has any connection joins by itself, as a ring of one."""

    def get(self, key: Key, ifError: Any = None, timeout: float = 10) -> Any:
        """Returns the value itself. The method of `rs2p.compat` returns a promise."""
        return self.getSync(key, ifError, timeout)

    def _start(self, **options: Any) -> _blocking.Node:
        program, timeout = options.pop("program", None), options.pop("client_timeout", TIMEOUT)
        ring = _Ring(run(start("chord", program, timeout, {"no_join": True, **options})))
        ring.may_be_alone = not options.keys() & {"connect", "bootstrap", "lan", "config"}
        return ring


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
        *["get", "set", "set_if", "delta", "pop", "popitem", "clear"],
        *["len", "ls", "ls_page", "items", "items_page"],
    ]
)
