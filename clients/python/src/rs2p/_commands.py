"""The commands of a node. The blocking and the asyncio classes turn each into a method."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from ._client import Client
from ._errors import Conflict, Full, NotFound, Usage
from ._tasks import Steps
from ._values import (
    Duration,
    Key,
    Message,
    Object,
    as_json,
    duration_word,
    items_of,
    key_of,
    key_word,
    stored,
    value_of,
    value_parts,
    value_word,
    whole_seconds,
)

_REQUIRED: Any = object()
#: Keys in a page. The node also ends one at a few megabytes.
_PAGE = "10000"
_LASTING = ("hello", "hold", "keep", "watch", "watch_messages", "records", "quit", "exit")


def command(self: Client, name: str, *words: str) -> Steps[Object]:
    """Runs a command of the JSON interface, and returns its reply as it is."""
    if name in _LASTING:
        raise Usage(f"`{name}` would change a connection that other callers share")
    if name in ("stop", "wait", "cancel"):
        return (yield from self._pool.ask_alone([name, *words]))
    return as_json((yield from self._ask(name, *words)))


def status(self: Client) -> Steps[Object]:
    """Returns the state of the node, as `rs2p status --json` does."""
    return self._ask("status")


def peers(self: Client) -> Steps[list[Object]]:
    """Lists the connected peers, each with its `id` and `addr`."""
    return list((yield from self._ask("peers"))["peers"])


def connect(self: Client, address: str) -> Steps[str]:
    """Connects to the node at `HOST:PORT`, and returns its id."""
    return str((yield from self._ask("connect", address))["peer"])


def disconnect(self: Client, peer: str) -> Steps[None]:
    """Disconnects a peer for ten minutes, by its id or address."""
    yield from self._ask("disconnect", peer)


def send(self: Client, *packets: Any) -> Steps[str]:
    """Sends a message to every other node, and returns its id."""
    return str((yield from self._ask("send", *map(value_word, packets)))["id"])


def whisper(self: Client, *packets: Any) -> Steps[str]:
    """Sends a message to the connected peers only, and returns its id."""
    return str((yield from self._ask("whisper", *map(value_word, packets)))["id"])


def send_to(self: Client, node: str, *packets: Any) -> Steps[str]:
    """Sends a message to the node with this id, and returns the message's id."""
    return str((yield from self._ask("send_to", node, *map(value_word, packets)))["id"])


def reply(self: Client, message: Message, *packets: Any) -> Steps[str]:
    """Sends a message to the sender of `message`, and returns its id."""
    return send_to(self, message.sender, *packets)


def init(self: Client) -> Steps[bool]:
    """Creates a consistent ring, as `rs2p init` does. Returns False if the ring exists already.

    Raises `Timeout` unless all nodes of the member's `connect` answer. It is safe to repeat.
    """
    return bool((yield from self._ask("init"))["created"])


def get(self: Client, key: Key, default: Any = None) -> Steps[Any]:
    """Returns the value, or `default` if the key is absent. Raises `Incomplete` if unknown."""
    value = value_of((yield from self._ask("get", key_word(key))))
    return default if value is None else value


def contains(self: Client, key: Key) -> Steps[bool]:
    """Returns whether the key exists. Raises `Incomplete` if that is unknown."""
    return (yield from get(self, key)) is not None


def set(
    self: Client,
    key: Key,
    value: Any,
    *,
    expire: Duration | None = None,
    lease: Duration | None = None,
    force: bool = False,
) -> Steps[None]:
    """Sets a key, which the network deletes after `expire` seconds.

    In a `sync` network, other nodes cannot write the key for `lease` seconds, except with `force`.
    """
    word, data = value_parts(stored(value))
    yield from self._ask("set", key_word(key), word, *_options(expire, lease, force), data=data)


def set_if(
    self: Client, key: Key, old: Any, new: Any, *, expire: Duration | None = None
) -> Steps[bool]:
    """In a ring, sets a key if its value is `old`, and returns whether it did.

    None stands for an absent key in both places. Without `expire`, the key keeps its expiry.
    A `sync` node raises `Unsupported`.
    """
    word, data = value_parts(new)
    words = [key_word(key), value_word(old), word, *_options(expire, None, False)]
    try:
        yield from self._ask("set_if", *words, data=data)
    except Conflict as error:
        if "etag" not in error.answer:
            raise
        return False
    return True


def setdefault(self: Client, key: Key, default: Any = None) -> Steps[Any]:
    """Sets a key unless it exists, and returns its value.

    On `sync`, the default loses to any write of another node, even to an earlier one.
    """
    if default is None:
        return (yield from get(self, key))
    word, data = value_parts(default)
    return value_of((yield from self._ask("setdefault", key_word(key), word, data=data)))


def update(self: Client, other: Any = (), /, **more: Any) -> Steps[None]:
    """Sets several keys, or none if one is too large. In a ring, other errors can leave some."""
    if other and "expire" in more:
        raise Usage("as for a dict, the keywords of `update` are keys: `set_many` takes an expiry")
    yield from set_many(self, dict(other, **more))


def set_many(
    self: Client, items: Mapping[Any, Any], *, expire: Duration | None = None
) -> Steps[None]:
    """As `update`. The network deletes the keys after `expire` seconds."""
    words = [it for key in items for it in (key_word(key), value_word(stored(items[key])))]
    if words:
        yield from self._ask("update", *_options(expire, None, False), *words)


def get_many(self: Client, keys: Iterable[Key]) -> Steps[dict[Key, Any]]:
    """Returns the keys that exist, as they were given, with their values. This is no snapshot."""
    if isinstance(keys, (str, bytes)):
        raise TypeError("`get_many` takes several keys, such as a list")
    words = {key: key_word(key) for key in keys}
    items = items_of((yield from self._ask("get_many", *words.values()))) if words else {}
    found = {_bytes_of(key): value for key, value in items.items()}
    return {key: found[it] for key in words if (it := _bytes_of(key)) in found}


def increment(self: Client, key: Key, by: int = 1, *, expire: Duration | None = None) -> Steps[int]:
    """Adds to an integer in a ring atomically, and returns the result.

    An absent key counts as 0. `expire` applies only if the key has no expiry yet.
    """
    if isinstance(by, bool) or not isinstance(by, int):
        raise TypeError(f"a counter changes by an int, not by {type(by).__name__}")
    answer = yield from self._ask("incr", key_word(key), f"{by:d}", *_options(expire, None, False))
    return int(answer["value"])


def ttl(self: Client, key: Key) -> Steps[float | None]:
    """Returns the seconds until a key expires, or None if it never does. Raises `NotFound`."""
    left = (yield from self._ask("ttl", key_word(key)))["ttl_ms"]
    return None if left is None else float(left / 1000)


def touch(self: Client, key: Key, expire: Duration | None) -> Steps[bool]:
    """Gives a key a new time to live, or none for None. Returns whether the key exists."""
    try:
        word = "never" if expire is None else duration_word(whole_seconds(expire))
        yield from self._ask("expire", key_word(key), word)
    except NotFound:
        return False
    return True


def merge(self: Client, key: Key, delta: Mapping[Any, Any]) -> Steps[Any]:
    """Adds entries to the dict that is the key's value, and returns the result."""
    return value_of((yield from self._ask("delta", key_word(key), value_word(delta))))


def patch(self: Client, key: Key, delta: Mapping[Any, Any], *, force: bool = False) -> Steps[None]:
    """`sync`: changes entries of the dict that is the key's value. `None` removes an entry."""
    yield from self._ask("patch", key_word(key), value_word(delta), *_options(None, None, force))


def delete(self: Client, key: Key, *, force: bool = False) -> Steps[None]:
    """Deletes a key, or raises `NotFound`. `force` overrides the lease of another node."""
    yield from self._ask("del", key_word(key), *_options(None, None, force))


def pop(self: Client, key: Key, default: Any = _REQUIRED) -> Steps[Any]:
    """Deletes a key, and returns its value."""
    try:
        return value_of((yield from self._ask("pop", key_word(key))))
    except NotFound:
        if default is _REQUIRED:
            raise
        return default


def popitem(self: Client) -> Steps[tuple[Key, Any]]:
    """Deletes some key that this node can delete, and returns it with its value."""
    answer = yield from self._ask("popitem")
    return key_of(answer["key"]), value_of(answer)


def clear(self: Client, prefix: Key = _REQUIRED, *, force: bool = False) -> Steps[None]:
    """Deletes all keys, or those with a prefix. An empty prefix is an error."""
    which = "--all" if prefix is _REQUIRED else key_word(prefix)
    yield from self._ask("clear", which, *_options(None, None, force))


def count(self: Client) -> Steps[int]:
    """Counts the keys."""
    return int((yield from self._ask("len"))["len"])


def ls(self: Client, prefix: Key = "") -> Steps[list[Key]]:
    """Lists the keys with a prefix."""
    pages = yield from _listing(self, "ls", prefix)
    return sorted((key_of(key) for page in pages for key in page["keys"]), key=_bytes_of)


def copy(self: Client, prefix: Key = "") -> Steps[dict[Key, Any]]:
    """Returns the keys with a prefix, and their values."""
    pages = yield from _listing(self, "items", prefix)
    return {key: value for page in pages for key, value in items_of(page).items()}


def page(self: Client, listing: str, prefix: Key, after: str | None) -> Steps[Object]:
    """A page of `ls` or `items`. Its field `next` is the `after` of the following one."""
    words = [key_word(prefix), _PAGE, *([after] if after else [])]
    return self._ask(f"{listing}_page", *words)


def _listing(self: Client, listing: str, prefix: Key) -> Steps[list[Object]]:
    if self._pool.identity.get("layer") != "chord":
        with suppress(Full):  # One answer of a `sync` node shows each write wholly or not at all.
            return [(yield from self._ask(listing, key_word(prefix)))]
    pages = [(yield from page(self, listing, prefix, None))]
    while after := pages[-1].get("next"):
        pages.append((yield from page(self, listing, prefix, after)))
    return pages


def _bytes_of(key: Key) -> bytes:
    return key.encode() if isinstance(key, str) else key


def _options(expire: Duration | None, lease: Duration | None, force: bool) -> list[str]:
    words = [] if lease is None else [duration_word(whole_seconds(lease) or 1)]
    if expire is not None:
        words.append(f"--expire={duration_word(whole_seconds(expire))}")
    return [*words, "--force"] if force else words
