"""What the tests of py2p leave out."""

import json
import os
import queue
import signal
import socket

import pytest
from support import LIMIT, interop, until

import rs2p
from rs2p import py2p


@pytest.fixture
def create(stack, home):
    def create(kind):
        socket = kind("127.0.0.1", 0, py2p.Protocol(os.path.basename(home), "Plaintext"))
        stack.callback(socket.node._process.kill)
        return socket

    return create


def test_a_protocol_has_the_id_of_py2p():
    assert py2p.Protocol("mesh", "Plaintext").id == b"EpAmyZWv9rZUKmjQgU3FTUD4GrJHvVEXizmghVBc8eGD"


def test_a_mesh_emits_events_and_survives_a_failing_listener(create):
    first, second = create(py2p.MeshSocket), create(py2p.MeshSocket)
    first.once("connect")(lambda socket: socket.send("hello", flag=py2p.flags.whisper))
    second.once("message", lambda _: 1 / 0)
    second.connect(*first.out_addr)
    assert until(second.recv).packets == (2, "hello")
    first.send(1)
    assert until(lambda: second.recv(5))[0].sender == first.id
    assert [type(error) for error in second.status] == [ZeroDivisionError]
    assert list(second.outgoing) == [first.id]
    second.disconnect(second.routing_table[first.id])
    until(lambda: not second.routing_table)
    os.kill(first.node.pid, signal.SIGKILL)
    with pytest.raises(rs2p.Unreachable):
        until(first.recv)


def test_a_refused_connection_is_an_os_error(create):
    with socket.socket() as unused, pytest.raises(OSError):
        unused.bind(("127.0.0.1", 0))
        create(py2p.MeshSocket).connect(*unused.getsockname())


def test_a_dictionary_emits_its_changes(create):
    shared, events = create(py2p.SyncSocket), queue.Queue()
    shared.on("update", lambda _, key, value, meta: events.put((key, value, meta.owner)))
    shared.on("delete", lambda _, key: events.put(key))
    shared["k"] = [{"bin": "text"}, b"\0"]
    assert events.get(timeout=LIMIT) == (b"k", [{"bin": "text"}, b"\0"], shared.id)
    with pytest.raises(TypeError):
        shared.apply_delta("k", {"a": 1})
    del shared["k"]
    assert events.get(timeout=LIMIT) == b"k"


@pytest.mark.parametrize("kind", [py2p.ChordSocket, py2p.SyncSocket])
def test_an_update_that_breaks_a_limit_changes_no_key(create, kind):
    sock = create(kind)
    sock.update({"a": 1, "b": 1})
    refused = [("k", "v" * 1_100_000), ("k" * 70_000, 1)]
    if kind is py2p.ChordSocket:  # A dictionary finds such a key absent.
        refused.append(("k" * 70_000, None))
    for key, value in refused:
        with pytest.raises(rs2p.TooLarge):
            sock.update({"a": 2, "b": None, key: value})
        assert sock.copy() == {b"a": 1, b"b": 1}
    sock.update([("a", None), (b"a", 2), (b"b", 2), ("absent", None)], b=None, expire=3)
    assert sock.copy() == {b"a": 2, b"expire": 3}


def test_a_ring_returns_values_and_a_promise_for_a_delta(create):
    first, second, added = create(py2p.ChordSocket), create(py2p.ChordSocket), []
    first.on("add", lambda _, key: added.append(key))
    first.join()
    second.connect(*first.out_addr)
    second.join()
    until(lambda: second.apply_delta("k", {"a": 1}).get(LIMIT) == {"a": 1})
    until(lambda: first.get("k") == {"a": 1})
    assert first.apply_delta("k", {"b": 2}).then(len).get(LIMIT) == 2
    until(lambda: first.getSync("absent", 7) == 7)
    until(lambda: list(first) == [b"k"])
    # The node reports no keys until it has subscribed at their owner.
    until(lambda: added or second.set(os.urandom(8), 1))
    assert first.apply_delta(7, {}).catch(type).get(LIMIT) is TypeError
    second.unjoin()


def test_two_sockets_that_join_before_they_connect_share_their_keys(create):
    first, second = create(py2p.ChordSocket), create(py2p.ChordSocket)
    for name, sock in (("first", first), ("second", second)):
        sock.join()
        sock[name] = 1
    second.connect(*first.out_addr)
    until(lambda: first.get("second") == second.get("first") == 1)
    assert first.node.status()["chord"]["partition"] == "availability"


def test_a_socket_takes_the_mode_that_its_user_names(stack, home, monkeypatch):
    def mode(**options):
        network = py2p.Protocol(os.path.basename(home), "Plaintext")
        sock = py2p.ChordSocket("127.0.0.1", 0, network, **options)
        stack.callback(sock.close)
        sock["k"] = 1
        return sock.node.status()["chord"]["partition"]

    assert mode(partition="consistency") == "consistency"
    monkeypatch.setenv("RS2P_PARTITION", "consistency")
    assert mode() == "consistency"


def test_bootstrap_finds_nodes_through_a_seed(spawn, stack):
    seed = spawn(os.environ["RS2P_BIN"], "seed", "--memory", "--json", "--listen=127.0.0.1:0")
    seeds = [json.loads(seed.stdout.readline())["listen"]]
    for _ in range(2):
        network = py2p.Protocol("seeded", "Plaintext")
        mesh = py2p.bootstrap(py2p.MeshSocket, network, "127.0.0.1", 0, seeds=seeds)
        stack.callback(mesh.close)
    until(lambda: mesh.routing_table)


def test_a_node_that_advertises_no_address_has_the_one_on_which_it_listens(create, monkeypatch):
    monkeypatch.setattr(rs2p.Node, "status", lambda _: {"advertised": None})
    node = create(py2p.MeshSocket)
    assert "{}:{}".format(*node.out_addr) == node.node.address


def test_a_dictionary_takes_leasing_in_either_place_and_has_the_methods_of_a_dict(stack, home):
    network = py2p.Protocol(os.path.basename(home), "Plaintext")
    first = py2p.SyncSocket("127.0.0.1", 0, False, network)
    stack.callback(first.close)
    second = py2p.SyncSocket("127.0.0.1", 0, network, leasing=False)
    stack.callback(second.close)
    assert (first.setdefault("k", 1), first.setdefault("k", 2)) == (1, 1)
    assert second.connect(*first.out_addr) is None
    until(lambda: second.copy() == {b"k": 1})
    second.clear()
    until(lambda: not first.copy())


def test_hashes_ids_and_constants_are_those_of_py2p(create, spawn):
    first, second = create(py2p.ChordSocket), create(py2p.ChordSocket)
    second.connect(*first.out_addr)
    code = f"""
from py2p import chord
print([chord.get_hashes(b"key"), chord.max_outgoing, chord.b58decode_int({first.id!r})])
"""
    ours = [
        py2p.chord.get_hashes(b"key"),
        py2p.chord.max_outgoing,
        second.routing_table[first.id].id_10,
    ]
    assert spawn(interop("py/bin/python"), "-Bc", code).stdout.read().strip() == str(ours)
