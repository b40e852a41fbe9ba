"""The kinds of message that applications send."""

__all__ = ["broadcast", "whisper"]

broadcast: int = 0
whisper: int = 2
