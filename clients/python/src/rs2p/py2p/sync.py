"""A dictionary that every node stores."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, overload

from .. import _blocking
from .._values import Key
from ._keys import KeySocket, metatuple
from .base import Protocol

__all__ = ["Protocol", "SyncSocket", "metatuple"]

_SYNC = Protocol("sync", "Plaintext")


class SyncSocket(KeySocket):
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
