"""Finds the control socket of a node of this machine, where the program puts it."""

from __future__ import annotations

import os
import socket
import stat
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from ._errors import Unreachable, Unresponsive, Unsupported, Usage
from ._wire import Wire


class Socket:
    """A control socket with a known path."""

    def __init__(self, path: str) -> None:
        self._path = Path(path)
        # The program reports it in JSON, with a replacement for bytes that are not UTF-8.
        if os.name == "posix" and "\N{REPLACEMENT CHARACTER}" in path:
            for directory in _directories():
                if os.fsencode(directory).decode(errors="replace") == os.path.dirname(path):
                    self._path = directory / self._path.name
                    break

    def __str__(self) -> str:
        return str(self._path)

    def open(self, timeout: float) -> Wire:
        if len(os.fsencode(self._path)) <= _LONGEST_PATH:
            return Wire(socket.AF_UNIX, str(self._path), timeout)
        # TMPDIR may be as long as the path.
        with tempfile.TemporaryDirectory(dir="/tmp") as holder:
            target = self._path.absolute().parent
            Path(holder, "d").symlink_to(target)
            return Wire(socket.AF_UNIX, f"{holder}/d/{self._path.name}", timeout)

    def leads_to(self, node: str, timeout: float) -> bool:
        """Whether this user runs the node with that id here. Any machine can have the same path."""
        if os.name != "posix" or self._path.suffix != ".sock":
            return False
        with suppress(OSError, ValueError):
            if self._path.stat().st_uid == os.geteuid():
                wire = self.open(timeout)
                with wire.socket:
                    return wire.ask(["id"]).get("id") == node
        return False


class Named:
    """The node with a name, or else the only one that runs."""

    def __init__(self, name: str | None) -> None:
        if os.name != "posix":
            raise Unsupported("the Python client needs Unix sockets, or the URL of a node")
        if name is not None and (not name or "/" in name or ":" in name):
            raise Usage(f"{name!r} is neither the name of a node nor a URL like https://HOST:PORT")
        self.directories = _directories()
        self.name = name or self._only_name()

    def __str__(self) -> str:
        return f"`{self.name}`"

    def open(self, timeout: float) -> Wire:
        """A node that runs without a socket is starting, or is about to open it again."""
        deadline = time.monotonic() + timeout
        while not (wire := self.try_open(timeout)):
            if not self.is_running():
                raise Unreachable(f"no node named {self} is running here. {self._remedy()}")
            if time.monotonic() >= deadline:
                raise Unresponsive(f"the node {self} has accepted no connection for {timeout:g} s")
            time.sleep(POLL)
        return wire

    def try_open(self, timeout: float) -> Wire | None:
        denied = None
        for directory in self.directories:
            try:
                return Socket(f"{directory}/{self.name}.sock").open(timeout)
            except PermissionError as error:
                denied = error
            except (BlockingIOError, ConnectionError, FileNotFoundError, NotADirectoryError):
                continue
        if denied:
            raise Unreachable(f"the node {self} may belong to another user: {denied}")
        return None

    def is_running(self) -> bool:
        return any(_is_locked(directory / f"{self.name}.lock") for directory in self.directories)

    def _remedy(self) -> str:
        # An IPv4 address and a domain name are valid names of nodes, too.
        if "." in self.name:
            return (
                "If that is a machine, give the URL of its node's --http, such as "
                f"https://{self.name}:PORT. Otherwise, start the node"
            )
        return f"Start it with, for example: rs2p sync --name {self.name}"

    def _only_name(self) -> str:
        for directory in self.directories:
            names = sorted(file.stem for file in directory.glob("*.lock") if _is_locked(file))
            if len(names) > 1:
                raise Usage(f"several nodes are running here: choose one of {', '.join(names)}")
            if names:
                return names[0]
        raise Unreachable("no node is running here. Start one, for example with: rs2p sync")


def _directories() -> list[Path]:
    """That of this login, and the one that all logins of the user share."""
    session = Path(f"/run/user/{os.getuid()}")
    runtime = os.environ.get("XDG_RUNTIME_DIR") or (session if session.is_dir() else None)
    native = "Library/Application Support" if sys.platform == "darwin" else ".local/share"
    data = Path(os.path.expanduser("~"), native, "rs2p")
    declared = Path(os.environ.get("XDG_DATA_HOME", ""), "rs2p")
    keeps_native = sys.platform == "darwin" and data.exists() and not declared.exists()
    if declared.is_absolute() and not keeps_native:
        data = declared
    found = [Path(runtime, "rs2p").absolute()] if runtime else []
    if data.is_absolute():
        found.append(data / "run")
    candidates = found or [Path(tempfile.gettempdir(), "rs2p")]
    return [directory for directory in candidates if not _is_foreign(directory)]


def _is_foreign(directory: Path) -> bool:
    """Whether another user has taken this name in a place that all users share, such as /tmp."""
    sticky_and_writable = stat.S_ISVTX | stat.S_IWOTH
    with suppress(OSError):
        if directory.parent.stat().st_mode & sticky_and_writable == sticky_and_writable:
            # Nobody else can take the name after this check.
            with suppress(FileExistsError):
                directory.mkdir(0o700)
            return directory.lstat().st_uid != os.geteuid()
    return False


def _is_locked(path: Path) -> bool:
    import fcntl  # Windows lacks it.

    with suppress(OSError), path.open("rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        # A fork in another thread would keep the lock, and the node could not start.
        fcntl.flock(file, fcntl.LOCK_UN)
    return False


POLL = 0.02
#: Bytes of the path in a socket address on macOS and the BSDs. Linux allows 107.
_LONGEST_PATH = 103
