"""Each test has a home of its own, and ends its processes."""

import os
import signal
import subprocess
import sys
import tempfile
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import pytest
from relay import Relay
from support import LIMIT, ROOT, states, until

import rs2p


@pytest.fixture(autouse=True)
def home(monkeypatch):
    # The path of a socket has to be short.
    with tempfile.TemporaryDirectory(dir="/tmp", ignore_cleanup_errors=True) as path:
        for name in ("HOME", "XDG_DATA_HOME", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR"):
            monkeypatch.setenv(name, path)
        for name in ("NODE", "TOKEN", "TOKEN_FILE", "CA", "ALLOW_HTTP"):
            monkeypatch.delenv(f"RS2P_{name}", raising=False)
        monkeypatch.setenv("PYTHONPATH", str(ROOT / "clients/python/src"))
        yield path


@pytest.fixture
def stack(home):
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def start(stack, home):
    def start(kind="sync", **options):
        # A port of another test can be reused, so each test has its own network.
        options = {"client_timeout": LIMIT, "subnet": os.path.basename(home), **options}
        node = getattr(rs2p, kind)(listen="127.0.0.1:0", **options)
        stack.callback(node._process.kill)
        return node

    return start


@pytest.fixture(params=["sync", "chord"])
def keys(request, start):
    node = start(request.param)
    until(lambda: node.ls() == [])
    return node


@pytest.fixture
def token(home):
    path = Path(home, "token")
    path.touch(0o600)
    path.write_text(f"# A comment\n{os.urandom(16).hex()} no-backup\n")
    return path


@pytest.fixture
def relay(stack):
    return lambda *arguments, **options: stack.enter_context(closing(Relay(*arguments, **options)))


@pytest.fixture
def spawn(stack):
    def spawn(*command, **options):
        pipe = subprocess.PIPE
        child = subprocess.Popen(
            command, stdin=pipe, stdout=pipe, text=True, start_new_session=True, **options
        )
        stack.enter_context(child)
        stack.callback(child.kill)
        return child

    return spawn


@pytest.fixture
def python(spawn):
    return lambda code, *arguments: spawn(sys.executable, "-uc", code, *arguments)


@pytest.fixture
def frozen():
    @contextmanager
    def frozen(node):
        os.kill(node.pid, signal.SIGSTOP)
        try:
            until(lambda: states(node.pid) == {"T"})
            yield
        finally:
            os.kill(node.pid, signal.SIGCONT)

    return frozen
