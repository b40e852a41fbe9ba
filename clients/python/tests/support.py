"""Waiting, and the processes of a test."""

from __future__ import annotations

import glob
import os
import subprocess
import time
from pathlib import Path

import pytest

import rs2p

ROOT = Path(__file__).resolve().parents[3]
#: Seconds for anything that has to happen, on a loaded machine.
LIMIT = 60
TRANSIENT = (rs2p.Incomplete, rs2p.Timeout, rs2p.NoPeers)

VALUES = [
    *["", "two\nlines \u2028 成功 🦀", "json:1", "--force", b"", b"text", bytes(range(256))],
    *[0, -(2**63), 2**64 - 1, 1.0, -0.0, 1e300, 0.1, float("inf"), True, False, [], {}],
    *[[None, [b"\xff", {"a": {"b": 1.5}}]], {1: "a", "1": "b"}, {b"key": 1}],
    *[{"bin": "00"}, {"bin": "text"}, {"$map": []}, {"$f32": 0.5}, {"ext": 1, "text": 2}],
]


def until(condition):
    deadline, last = time.monotonic() + LIMIT, None
    while time.monotonic() < deadline:
        try:
            if last := condition():
                return last
        except TRANSIENT as error:
            last = error
        time.sleep(0.05)
    raise AssertionError(f"the condition does not hold: {last!r}")


def next_of(stream, *kinds):
    return until(lambda: (event := stream.get(1)) and event.kind in kinds and event)


def states(pid):
    """The states of the threads of a process; none once it has ended."""
    try:
        stats = [file.read_text() for file in Path(f"/proc/{pid}/task").glob("*/stat")]
    except OSError:
        return {"changing"}
    return {stat.rpartition(")")[2].split()[0] for stat in stats} - {"Z"}


def interop(path):
    return Path(os.environ["RS2P_INTEROP_PEERS"], path)


def rust_example(name):
    path = Path(os.environ["RS2P_BIN"]).parent / "examples" / name
    assert path.exists(), f"{path} is missing: cargo build --example {name}"
    return path


def clock_variables(folder: str | Path) -> dict[str, str]:
    """The environment of a process whose wall clock follows `set_clock`."""
    libraries = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not libraries:
        pytest.skip("faketime is not installed")
    set_clock(folder, 0)
    return {
        "LD_PRELOAD": libraries[0],
        "FAKETIME_TIMESTAMP_FILE": f"{folder}/clock",
        "FAKETIME_CACHE_DURATION": "1",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
    }


def set_clock(folder: str | Path, seconds_ahead: int) -> None:
    Path(folder, "clock.new").write_text(f"{seconds_ahead:+}")
    os.replace(f"{folder}/clock.new", f"{folder}/clock")


def certificate(folder, names=None):
    """Returns the paths of a new self-signed certificate and of its key."""
    cert, key = (Path(folder, f"{names}.{it}".replace(":", "-")) for it in ("cert", "key"))
    command = ["openssl", "req", "-x509", "-nodes", "-subj", "/CN=test", "-days", "30"]
    command += ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
    command += ["-addext", f"subjectAltName={names}"] if names else []
    subprocess.run([*command, "-out", cert, "-keyout", key], check=True, capture_output=True)
    return cert, key
