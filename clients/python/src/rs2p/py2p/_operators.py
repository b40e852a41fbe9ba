"""The operators of `dict`, for the sockets with keys."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, MutableMapping
from typing import TYPE_CHECKING, Any

from ..compat import _bytes, _KeySocket

if TYPE_CHECKING:
    from typing_extensions import Self


class Operators(_KeySocket):
    """The keys of the other operand count as bytes, too."""

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Mapping):
            return NotImplemented
        return id(self) == id(other) or self.copy() == _translated(other)

    def __hash__(self) -> int:
        """Programs keep sockets and their peers in sets."""
        return id(self)

    def __or__(self, other: Mapping[Any, Any]) -> dict[bytes, Any]:
        return self.copy() | _translated(other) if isinstance(other, Mapping) else NotImplemented

    def __ror__(self, other: Mapping[Any, Any]) -> dict[bytes, Any]:
        return _translated(other) | self.copy() if isinstance(other, Mapping) else NotImplemented

    def __ior__(self, other: Any) -> Self:  # type: ignore[misc]
        self.update(other)
        return self

    def __reversed__(self) -> Iterator[bytes]:
        return reversed(list(self.keys()))


def _translated(mapping: Mapping[Any, Any]) -> dict[bytes, Any]:
    return {_bytes(key): value for key, value in mapping.items()}


MutableMapping.register(Operators)
