"""The promises that a ring returns."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent import futures
from typing import Any

from .._errors import Timeout

Listener = Callable[..., Any]


class Promise(futures.Future[Any]):
    """The result of a function that runs in a thread."""

    def __init__(self, work: Callable[[], Any]) -> None:
        super().__init__()
        self.set_running_or_notify_cancel()
        threading.Thread(target=self._settle, args=[work], daemon=True).start()

    def get(self, timeout: float | None = None) -> Any:
        self.wait(timeout)
        if not self.done():
            raise Timeout(f"there was no answer within {timeout} s")
        return self.result()

    def wait(self, timeout: float | None = None) -> None:
        futures.wait([self], timeout)

    def then(self, success: Listener | None = None, failure: Listener | None = None) -> Promise:
        def follow() -> Any:
            if failure and self.exception():
                return failure(self.exception())
            return success(self.result()) if success else self.result()

        return Promise(follow)

    def catch(self, failure: Listener) -> Promise:
        return self.then(None, failure)

    def _settle(self, work: Callable[[], Any]) -> None:
        try:
            result = work()
            self.set_result(result.result() if isinstance(result, Promise) else result)
        except Exception as error:
            self.set_exception(error)
