"""What the sockets with keys share."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, MutableMapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

from .. import _blocking
from .._errors import Conflict
from .._values import Event, Key
from .mesh import MeshSocket

if TYPE_CHECKING:
    from typing_extensions import Self


class metatuple(NamedTuple):
    """The author of a write, and its time."""

    owner: bytes
    timestamp: int


class Leased(Conflict, KeyError):
    """Another node has the lease of the key."""


class KeySocket(MeshSocket):
    """The methods of `dict`. Listings and events have keys as bytes, and so do the operators."""

    node: _blocking.Dictionary

    def set(self, key: Key, data: Any) -> None:
        """Sets a key; None deletes it."""
        with _leases():
            if data is None:
                self.node.pop(key, None)
            else:
                self.node[key] = data

    def update(self, update_dict: Any = (), **more: Any) -> None:
        """Sets several keys, and deletes those with None. Changes none if one is too large."""
        pairs = update_dict.items() if hasattr(update_dict, "items") else update_dict
        # Text and bytes name the same key, and its last value counts.
        changes = {_bytes(key): value for key, value in [*pairs, *more.items()]}
        values = {key: value for key, value in changes.items() if value is not None}
        deleted = [key for key, value in changes.items() if value is None]
        # A node that would refuse to delete a key as too long also refuses to read it.
        self.node.get_many(deleted)
        with _leases():
            self.node.set_many(values)
            for key in deleted:
                self.node.pop(key, None)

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

    def _on_event(self, event: Event) -> None:
        if event.kind == "update" and event.key is not None:
            meta = metatuple(event.fields["owner"].encode(), event.fields["timestamp"])
            self.emit("update", self, _bytes(event.key), event.value, meta)
        elif event.kind in ("add", "delete") and event.key is not None:
            self.emit(event.kind, self, _bytes(event.key))
        else:
            super()._on_event(event)

    def _merge(self, key: Key, delta: Mapping[Any, Any]) -> Any:
        # The node rejects this, too, but its error has no kind of its own.
        if not isinstance(self.node.get(key, {}), dict):
            raise TypeError(f"the value of {key!r} is not a dict")
        with _leases():
            return self.node.merge(key, delta)


MutableMapping.register(KeySocket)


@contextmanager
def _leases() -> Iterator[None]:
    try:
        yield
    except Conflict as error:
        raise Leased(str(error), error.answer) from None


def _translated(mapping: Mapping[Any, Any]) -> dict[bytes, Any]:
    return {_bytes(key): value for key, value in mapping.items()}


def _bytes(key: Key) -> bytes:
    return key.encode() if isinstance(key, str) else key
