"""Finds and runs the program."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sysconfig
import threading
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from datetime import timedelta
from typing import IO, Any

from . import _fork
from ._errors import Error, Unreachable, Unresponsive, Unsupported, Usage, error_of
from ._tasks import log
from ._values import File, Object, duration_word

Program = File


class Process:
    """A child that ends when its standard input does, and so at the latest with this process."""

    def __init__(self, program: Program, arguments: list[str]) -> None:
        self._parent = os.getpid()
        self._result: Object | None = None
        self._failure: Object | None = None
        self._last_logs: deque[str] = deque(maxlen=20)
        self._answered = threading.Event()
        self._ended = threading.Event()
        command = [find_program(program), *arguments, "--json"]
        pipe = subprocess.PIPE
        with _fork.lock:
            try:
                # In a session of its own, the node survives a Ctrl-C that the caller handles.
                # Pipes without buffers have no locks that a fork could inherit.
                child = subprocess.Popen(
                    command, bufsize=0, stdin=pipe, stdout=pipe, stderr=pipe, start_new_session=True
                )
            except OSError as error:
                raise Unreachable(f"cannot run {command[0]}: {error}") from error
            assert child.stdin and child.stdout and child.stderr
            _fork.private.update([child.stdin, child.stdout, child.stderr])
        self._child, self._input, self.pid = child, child.stdin, child.pid
        self._logger = threading.Thread(target=self._read_logs, args=[child.stderr], daemon=True)
        self._logger.start()
        threading.Thread(target=self._read_output, args=[child.stdout], daemon=True).start()

    @classmethod
    def node(cls, kind: str, program: Program, options: dict[str, Any]) -> Process:
        return cls(program, node_arguments(kind, options))

    @classmethod
    def status(cls, name: str | None, program: Program, timeout: float) -> Process:
        named = [] if name is None else [f"--node={name}"]
        return cls(program, ["status", f"--timeout={round(timeout * 1000)}ms", *named])

    def result(self, timeout: float) -> Object:
        """Waits for the event `ready`, or the reply to `status`."""
        if not self._answered.wait(timeout + GRACE):
            raise Unresponsive(f"the program has not answered within {timeout + GRACE:g} s")
        if self._result is None:
            raise self._error()
        if not self._result.get("socket"):
            raise Unsupported(
                "the node has no control socket, or is too old to report it. For a socket, it "
                "needs a directory that it can write to: set XDG_RUNTIME_DIR"
            )
        return self._result

    def stop(self, timeout: float) -> None:
        """Ends the node, and raises if it fails to save or hand over its data."""
        if os.getpid() != self._parent or self._input.closed or self._child.poll() is not None:
            return
        # Unlike after a signal, the node reports writes that have reached no peer.
        self._input.close()
        if not self._ended.wait(timeout + GRACE):
            self.kill()
            raise Unresponsive(f"the node was killed, after {timeout + GRACE:g} s without ending")
        # A node that was killed from outside counts as one that had ended before.
        if self._child.returncode > 0:
            raise self._error()

    def end(self) -> Error | None:
        """Why the node does not run any more. A forked child cannot know."""
        if os.getpid() != self._parent or not self._ended.wait(_REAPING):
            return None
        return Unreachable(f"the node that this client has started has ended: {self._error()}")

    def kill(self) -> None:
        self._child.kill()

    def abandon(self) -> None:
        self._input.close()

    def _error(self) -> Error:
        if self._failure is not None:
            return error_of(self._failure)
        status = self._child.returncode
        text = "\n".join([f"the program has ended with status {status}", *self._last_logs])
        return Usage(text) if status == 2 else Unreachable(text)

    def _read_output(self, output: IO[bytes]) -> None:
        # A node whose output is not read slows down.
        for line in _lines(output):
            with suppress(ValueError):
                if line.startswith(b'{"error"'):
                    self._failure = json.loads(line)
                elif line.startswith((b'{"event":"ready"', b'{"reply":"status"')):
                    self._result = json.loads(line)
                    self._answered.set()
                elif line.startswith(b'{"event":"unreachable"'):
                    log.warning("%(command)s: %(reason)s", json.loads(line))
        if os.getpid() != self._parent:
            return
        self._logger.join()
        self._child.wait()
        if self._result and self._child.returncode and not self._input.closed:
            log.warning("process %d: %s", self.pid, self._error())
        self._input.close()
        self._ended.set()
        self._answered.set()

    def _read_logs(self, logs: IO[bytes]) -> None:
        for line in _lines(logs):
            self._last_logs.append(line.decode(errors="replace"))
            log.warning("%s", self._last_logs[-1])


def node_arguments(kind: str, options: dict[str, Any]) -> list[str]:
    # The program never deletes the folder of a node, so only named nodes get one.
    if not any(options.get(name) for name in ("name", "store", "config")):
        options = {"memory": True, **options}
    arguments = [kind, "--end-with-input"]
    for name, values in options.items():
        flag = "--" + name.replace("_", "-")
        for value in values if isinstance(values, (list, tuple)) else [values]:
            if isinstance(value, timedelta) or (name in _DURATIONS and type(value) in (int, float)):
                value = duration_word(value)
            if value is not None and value is not False:
                arguments.append(flag if value is True else f"{flag}={value}")
    return arguments


def find_program(program: Program) -> str:
    if os.name != "posix":
        raise Unsupported("the Python client needs Unix sockets")
    found = program or os.environ.get("RS2P_BIN") or _installed() or shutil.which("rs2p")
    if not found:
        raise Unreachable(
            "the program rs2p was not found: install the wheel for this platform, which has it, "
            "put it on PATH, or set RS2P_BIN"
        )
    return os.fspath(found)


def _installed() -> str | None:
    from importlib import metadata  # This import is slow, and often not needed.

    # The record of the wheel is also right after `pip install --user`.
    with suppress(metadata.PackageNotFoundError):
        for file in metadata.files("rs2p") or []:
            if file.name == "rs2p" and (found := shutil.which(str(file.locate()))):
                return found
    return shutil.which("rs2p", path=sysconfig.get_path("scripts"))


def _lines(pipe: IO[bytes]) -> Iterator[bytes]:
    # A buffered reader has a lock that a fork could inherit, and gevent's pipes do not block.
    line = bytearray()
    with pipe, suppress(OSError, ValueError):  # A fork closes the pipe under a greenlet.
        while chunk := pipe.read(65536):
            *ends, beginning = chunk.split(b"\n")
            for end in ends:
                yield bytes(line + end).rstrip()
                line.clear()
            line += beginning
    if line:
        yield bytes(line)


#: Seconds between the end of a node's socket and that of its process.
_REAPING = 1.0
#: Options whose number is in seconds.
_DURATIONS = ("lease", "timeout", "http_timeout")
#: Further seconds for a node to open or close its store, during which it sends no heartbeats.
GRACE = 60.0
