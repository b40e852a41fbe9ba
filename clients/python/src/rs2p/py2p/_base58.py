"""The text form of ids and times in py2p."""

import functools


def encode(number: int) -> bytes:
    rest, digit = divmod(number, 58)
    return (encode(rest) if rest else b"") + _DIGITS[digit : digit + 1]


def decode(text: bytes) -> int:
    return functools.reduce(lambda number, it: number * 58 + _DIGITS.index(it), text, 0)


_DIGITS = b"123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
