"""Notices the end of a `with` block whose `__exit__` has not run.

Python can raise KeyboardInterrupt before the first line of `__exit__`, where no `try` helps. But
the statement looks that method up before it calls `__enter__`, and drops it when the block ends.
"""

from __future__ import annotations

import functools
import threading
import weakref
from collections.abc import Callable
from typing import Any, TypeVar, cast

F = TypeVar("F", bound=Callable[..., None])
#: Returns None once the block has ended.
Block = Callable[[], object]


def tracked(method: F) -> F:
    """Decorates `__exit__`, so that `__enter__` can call `block_of`."""
    return cast(F, _Exit(method))


def block_of(manager: object) -> Block | None:
    """The block that this thread is entering. None without a statement, as with `ExitStack`."""
    method = _looked_up(manager).pop(threading.get_ident(), None)
    return method if method and method() else None


class _Exit:
    def __init__(self, method: Callable[..., None]) -> None:
        self._method = method

    def __get__(self, manager: object, _: object = None) -> Callable[..., None]:
        if manager is None:
            return self._method
        # Unlike a bound method, a partial lives until its call returns.
        bound = functools.partial(self._method, manager)
        _looked_up(manager)[threading.get_ident()] = weakref.ref(bound)
        return bound


def _looked_up(manager: Any) -> dict[int, Block]:
    return cast("dict[int, Block]", vars(manager).setdefault("_exits", {}))
