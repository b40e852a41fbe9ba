"""The kinds of message that applications send."""

from .. import compat

__all__ = ["broadcast", "whisper"]

broadcast: int = compat.flags.broadcast
whisper: int = compat.flags.whisper
