"""The examples on the pages of py2p, which the package of js2p contains, with `rs2p.py2p`."""

import os
import re
import sys
from collections.abc import MutableMapping
from contextlib import closing

import pytest
from support import LIMIT, interop, until

from rs2p import py2p


def examples(page):
    """The listings of a page, with loopback addresses."""
    text = interop(f"js/node_modules/js2p/docs/python/tutorial/{page}.rst").read_text()
    text = re.sub(r"connect\('.*', \d+\)", "connect(*peer.out_addr)", text)
    text = re.sub(r"'[\d.]{7,}'", "'127.0.0.1'", text).replace(", 4444", ", 0")
    blocks = text.split("code-block:: python")[1:]
    return ["\n".join(re.findall(r"(?m)^ +(?:>>>|\.\.\.) (.*)", block)) for block in blocks]


@pytest.fixture
def run(stack, monkeypatch):
    monkeypatch.setitem(sys.modules, "py2p", py2p)

    def run(code, **scope):
        exec(code, scope)
        stack.callback(scope["sock"].close)

    return run


@pytest.mark.parametrize(
    ("page", "kind", "count"), [("sync", py2p.SyncSocket, 7), ("chord", py2p.ChordSocket, 6)]
)
def test_the_examples_and_the_dict_api_hold_on_one_socket(run, home, page, kind, count):
    sock = kind(
        "127.0.0.1", 0, py2p.Protocol(os.path.basename(home), "Plaintext"), client_timeout=LIMIT
    )
    printed = []
    sock.update([("test key", "old")], test=1)
    assert len(examples(page)) == count
    for code in examples(page):
        run(code, sock=sock, update_dict={"a": 1}, print=printed.append)
    assert sock == {"test key": b"value", "测试": "test", b"a": 1} and sock != {}
    assert (sock | {"a": 2})[b"a"] == 2 and ({"a": 2} | sock)[b"a"] == 1
    assert list(reversed(sock)) == list(sock)[::-1] and sock.get("absent", 5) == 5
    sock |= {"new": 1}
    until(lambda: any("b'new'" in line for line in printed))
    assert isinstance(sock, MutableMapping) and isinstance(sock, py2p.mesh.MeshSocket)


def test_the_examples_of_the_mesh_run(run, stack):
    sock, peer = (stack.enter_context(closing(py2p.MeshSocket("127.0.0.1", 0))) for _ in range(2))
    arrived, printed = [], []
    sock.on("message", arrived.append)
    peer.connect(*sock.out_addr)
    peer.send(b"yes", b"I did", flag=py2p.flags.whisper)
    until(lambda: arrived)
    for code in examples("mesh"):
        run(code, sock=sock, peer=peer, print=printed.append)
    assert (2, b"yes", b"I did") in printed
    until(lambda: "Hey! You got connected!" in printed)


def test_the_package_has_the_flags_and_the_version_of_py2p() -> None:
    from rs2p.py2p.flags import broadcast, whisper

    assert (broadcast, whisper) == (py2p.flags.broadcast, py2p.base.flags.whisper) == (0, 2)
    assert (py2p.__version__, py2p.version_info) == ("0.7.870", (0, 7, 870))
