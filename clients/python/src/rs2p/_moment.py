"""Elapsed time for locks and kept keys. It includes suspends, and ignores steps of the date."""

from __future__ import annotations

import sys
import time


class Moment:
    """A reading of the clock, which a holder takes before it sends a request."""

    def __init__(self) -> None:
        self._readings = _read()

    def elapsed(self) -> float:
        return max(now - then for now, then in zip(_read(), self._readings))


def _read() -> tuple[float, ...]:
    """Returns the clocks of this platform. The one that has advanced most counts."""
    # By clock_gettime(2), the first two go on during a suspend. `time.monotonic` stops there.
    if sys.platform == "linux":
        return (time.clock_gettime(time.CLOCK_BOOTTIME),)
    if sys.platform == "darwin" and hasattr(time, "clock_gettime"):
        return (time.clock_gettime(time.CLOCK_MONOTONIC),)
    # It is the tick count or the performance counter, and both include sleep and hibernation.
    if sys.platform == "win32":
        return (time.monotonic(),)
    # Only the date shows a suspend, so a step forward counts as elapsed, which is safe.
    return time.monotonic(), time.time()
