"""A named node that the first of several processes starts, and that ends after the last one.

Each process keeps the named pipe `NAME.users` open. A small shell script reads it, and closes the
node's standard input once the pipe has had no writer for a while. That also covers `kill -9`.
"""

from __future__ import annotations

import os
import shlex
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from . import _fork
from ._errors import Unreachable, Unresponsive, Usage
from ._local import POLL, Named
from ._process import GRACE, Program, find_program, node_arguments
from ._tasks import log, start_thread
from ._wire import Wire


class Shared:
    def __init__(self, kind: str, program: Program, options: dict[str, Any]) -> None:
        if not options.get("name"):
            raise Usage("a shared node needs a `name`")
        self._recipe = kind, program, options
        self._named = Named(str(options["name"]))
        self._arguments = node_arguments(kind, options)
        self._folder = os.getcwd()
        self._has_compared = False
        self._users_path = self._make_pipe()
        self._users = open(self._users_path, "r+b", buffering=0)  # noqa: SIM115
        os.set_blocking(self._users.fileno(), False)
        self._users.write(b"\n")

    def __str__(self) -> str:
        return str(self._named)

    def __reduce__(self) -> tuple[Any, ...]:
        return Shared, self._recipe

    def open(self, timeout: float) -> Wire:
        """Starts the node unless it runs."""
        deadline, child = time.monotonic() + timeout + GRACE, None
        while not (wire := self._named.try_open(timeout)):
            if self._users.closed:
                raise Unreachable("the client is closed")
            if time.monotonic() >= deadline:
                raise Unresponsive(f"the node {self} has not started in {timeout + GRACE:g} s")
            if not self._named.is_running():
                if child is None:
                    child = self._start()
                elif (status := child.poll()) is not None:
                    logs = self._read_log()[1:][-20:]
                    text = "\n".join([f"the program has ended with status {status}", *logs])
                    raise Usage(text) if status == 2 else Unreachable(text)
            time.sleep(POLL)
        if not self._has_compared:
            try:
                self._compare_options()
            except Usage:
                wire.socket.close()
                raise
        self._has_compared = True
        return wire

    def close(self) -> None:
        self._users.close()

    def _compare_options(self) -> None:
        """Refuses a running node that would send or store this worker's data elsewhere."""
        theirs = self._running_arguments()
        if theirs == self._arguments:
            return
        if theirs and (differing := _destination(theirs) ^ _destination(self._arguments)):
            raise Usage(
                f"the node {self} runs with another network or store, and differs in "
                f"{', '.join(sorted(differing))}: choose another `name`, or end the other workers "
                f"and run `rs2p stop -n {self._named.name}`"
            )
        log.warning("the node %s was not started with these options: stop it to use them", self)

    def _running_arguments(self) -> list[str]:
        """Empty unless a worker has started the node, which then has the lock of the log."""
        import fcntl  # Windows lacks it.

        with suppress(OSError, ValueError), self._users_path.with_suffix(".log").open("rb") as logs:
            try:
                fcntl.flock(logs, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                return shlex.split(os.fsdecode(logs.readline()))[1:]
        return []

    def _make_pipe(self) -> Path:
        for directory in self._named.directories:
            path = directory / f"{self._named.name}.users"
            with suppress(OSError):
                directory.mkdir(0o700, parents=True, exist_ok=True)
                with suppress(FileExistsError):
                    os.mkfifo(path, 0o600)
                return path
        raise Unreachable("there is no directory for the node's socket: set XDG_RUNTIME_DIR")

    def _start(self) -> subprocess.Popen[bytes] | None:
        """Returns None while the node of another process starts or ends."""
        import fcntl  # Windows lacks it.

        command = [find_program(self._recipe[1]), *self._arguments]
        with _fork.lock, self._users_path.with_suffix(".log").open("ab", buffering=0) as logs:
            try:
                # The node inherits this lock with its standard error.
                fcntl.flock(logs, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return None
            logs.truncate(0)
            logs.write(self._command_line().encode() + b"\n")
            users = os.open(self._users_path, os.O_RDONLY | os.O_NONBLOCK)
            os.set_blocking(users, True)
            reading, writing = os.pipe()
            try:
                path = {"PATH": os.defpath}
                self._spawn(["/bin/sh", "-c", _KEEPER], stdin=users, stdout=writing, env=path)
                return self._spawn(command, stdin=reading, stderr=logs)
            except OSError as error:
                raise Unreachable(f"cannot run {command[0]}: {error}") from error
            finally:
                for descriptor in (users, reading, writing):
                    os.close(descriptor)

    def _spawn(self, command: list[str], **options: Any) -> subprocess.Popen[bytes]:
        options = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL, **options}
        child = subprocess.Popen(command, cwd=self._folder, start_new_session=True, **options)
        start_thread(child.wait)
        return child

    def _command_line(self) -> str:
        return shlex.join(["rs2p", *self._arguments])

    def _read_log(self) -> list[str]:
        with suppress(OSError), self._users_path.with_suffix(".log").open(errors="replace") as file:
            return file.read(65536).splitlines()
        return []


def _destination(arguments: list[str]) -> set[str]:
    """The kind of node, and the options that decide who gets its data and where it is kept."""
    kind, *options = arguments
    return {kind, *(it for it in options if it.partition("=")[0] in _DESTINATION)}


_DESTINATION = frozenset(
    f"--{name}"
    for name in ("config", "insecure", "key", "memory", "partition", "store", "subnet", "transport")
)

#: A process that comes during the pause has written a line, so `read` succeeds.
_KEEPER = "while cat >/dev/null; sleep 10; read -r line; do :; done"
