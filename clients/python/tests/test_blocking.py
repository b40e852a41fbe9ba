"""Keys, watches, locks and messages."""

import socket
import tracemalloc
from collections.abc import MutableMapping
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import LIMIT, VALUES, next_of, until

import rs2p


def test_values_keep_their_types(keys):
    with keys.watch() as changes:
        for value in [*VALUES, float("nan"), rs2p.Ext(5, b"\0"), b"x" * 300_000]:
            keys["k"] = value
            seen = [keys["k"], keys.copy()["k"], next_of(changes, "update").value]
            del keys["k"]
            next_of(changes, "delete")
            assert repr(seen) == repr([value] * 3)


def test_keys_are_never_read_as_options(keys):
    names = ["hex:00", "--all", "a b\n", "é", b"\xff"]
    keys.update(dict.fromkeys(names, 1))
    assert set(keys) == set(names)
    keys.clear("--all")
    with pytest.raises(rs2p.Usage):
        keys.clear("")
    assert len(keys) == 4


def test_a_patch_removes_entries(start):
    node = start()
    node["admins"] = {"ann": 1, "eve": 1}
    node.patch("admins", {"eve": None, "cy": 1}, force=True)
    assert node["admins"] == {"ann": 1, "cy": 1}


def test_a_dictionary_is_a_mapping(keys):
    assert isinstance(keys, MutableMapping)
    keys.update({"a/1": 0}, b={1: 2})
    assert keys == {"a/1": 0, "b": {1: 2}}
    assert ("a/1" in keys, "c" in keys, keys.get("c", 7)) == (True, False, 7)
    assert (keys.ls("a/"), keys.copy("a/")) == (["a/1"], {"a/1": 0})
    assert (keys.setdefault("a/1", 1), keys.setdefault("c", 2)) == (0, 2)
    assert keys.merge("b", {"bin": "00"}) == {1: 2, "bin": "00"}
    assert (keys.pop("c"), keys.pop("c", None)) == (2, None)
    del keys["a/1"]
    assert keys.popitem() == ("b", {1: 2, "bin": "00"})
    for absent in (keys.__getitem__, keys.__delitem__, keys.pop, lambda _: keys.popitem()):
        with pytest.raises(KeyError):
            absent("c")


def test_a_ring_compares_values_of_all_types(start):
    ring = start("chord")
    assert not ring.set_if("k", 1, 2)
    for value in [*VALUES, float("nan"), rs2p.Ext(5, b"\0"), b"x" * 300_000]:
        assert ring.set_if("k", None, value)
        assert not ring.set_if("k", None, 2)
        assert ring.set_if("k", value, None)
    assert ring.set_if("k", None, 2, expire=1)
    until(lambda: ring.copy() == {})


def test_a_key_expires(keys):
    keys.set("k", 1, expire=1)
    until(lambda: keys.copy() == {})


def test_a_dictionary_refuses_locks_and_conditions_and_names_the_ring(start):
    node = start()
    node["k"] = 1
    for call in [
        lambda: node.lock("k").acquire(),
        lambda: node.set_if("k", 1, 2),
        lambda: node.set_if("k", 1, None),
        lambda: node.set_if("absent", None, 2),
        lambda: node.increment("k"),
    ]:
        with pytest.raises(rs2p.Unsupported, match="rs2p chord") as refusal:
            call()
        assert not refusal.value.outcome_unknown
    assert node.copy() == {"k": 1}


def test_a_default_of_a_dictionary_loses_to_an_earlier_write_of_another_node(start):
    first, second = start(), start()
    first["colour"] = "green"
    assert second.setdefault("colour", b"grey") == b"grey"
    assert second.setdefault("absent") is None
    second["last"] = 1
    second.connect(first.address)
    until(lambda: first.copy() == second.copy() == {"colour": "green", "last": 1})


def test_wrong_values_change_nothing(start):
    node = start(max_value="1K")
    wrong = [(None, rs2p.Usage), ({1}, TypeError), (2**64, rs2p.Error), ("\ud800", ValueError)]
    for value, error in [*wrong, ("x" * 2000, rs2p.TooLarge)]:
        with pytest.raises(error):
            node["k"] = value
    assert node == {}


def test_a_lease_is_a_conflict(start):
    first = start()
    first["k"] = 1
    second = start(connect=first.address)
    until(lambda: second.copy() == {"k": 1})
    with pytest.raises(rs2p.Conflict):
        second["k"] = 2
    second.set("k", 3, force=True)
    until(lambda: first["k"] == 3)


def test_unknown_is_not_absent(start):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        node = start(connect=f"127.0.0.1:{unused.getsockname()[1]}")
        for read in (node.get, node.__contains__, node.ls, node.copy, lambda k: node.pop(k, 1)):
            with pytest.raises(rs2p.Incomplete):
                read("k")
        with node.watch(current=True) as changes:
            assert changes.get(LIMIT).kind == "stale"
        node["unsent"] = 1
        with pytest.raises(rs2p.Unreachable):
            node.close()


def test_a_watch_begins_with_current_values_and_ends_when_closed(keys):
    keys.update({"a/1": 1, "b": 2})
    with ThreadPoolExecutor() as pool, keys.watch("a/", current=True) as changes:
        assert next_of(changes, "update", "caught_up") == rs2p.Event("update", "a/1", 1)
        assert next_of(changes, "update", "caught_up").kind == "caught_up"
        until(lambda: changes.get(0.01) is None)
        rest = pool.submit(list, changes)
        until(changes._reading.locked)
    assert not any(event.key for event in rest.result())


def test_a_lock_excludes_and_its_tokens_rise(start):
    ring = start("chord")
    with ring.lock("job") as first:
        assert first.held
        with pytest.raises(rs2p.Conflict), ring.lock("job", wait=0):
            pass
    assert not first.held and not first.lost.is_set()
    with pytest.raises(ZeroDivisionError), ring.lock("job", lease=3600):
        raise ZeroDivisionError
    with ring.lock("job", wait=LIMIT) as second:
        assert second.token > first.token


def test_a_lock_is_renewed(start):
    with start("chord").lock("job", lease=15) as guard:
        term = guard._term
        until(lambda: guard._term is not term)


def test_a_lock_that_another_caller_has_released_is_lost(start):
    ring = start("chord")
    with pytest.raises(rs2p.LockLost), ring.lock("job", lease=8) as guard:
        ring.command("lock_release", "job", str(guard.token))
        assert guard.lost.wait(LIMIT) and not guard.held


def test_a_mesh_sends_and_replies(start):
    first, second = start("mesh"), start("mesh")
    with first.messages() as questions, second.messages() as answers:
        assert second.connect(first.address) == first.id
        sent = second.send(*VALUES)
        message = questions.get(LIMIT)
        assert (message.id, message.sender, message.flag) == (sent, second.id, 0)
        assert repr(message.packets) == repr(VALUES)
        first.reply(message, None)
        assert answers.get(LIMIT).packets == [None]


def test_dropped_messages_are_an_error():
    with pytest.raises(rs2p.Incomplete):
        rs2p._values.message_of({"event": "missed", "count": 3})


def test_a_loss_in_the_network_is_no_error():
    assert rs2p._values.message_of({"event": "missed", "count": 3, "broadcasts": True}) is None


def test_a_watch_that_has_missed_changes_keeps_failing(start):
    with start().watch() as changes:
        changes._feed._request.deliver({"event": "missed", "count": 0, "reason": "too slow"}, 0)
        for _ in range(2):
            with pytest.raises(rs2p.Incomplete, match="too slow"):
                changes.get(1)


def test_close_fails_if_a_node_in_memory_has_writes_that_no_peer_has(start):
    peer = start()
    node = start(connect=peer.address)
    node["shared"] = 1
    peer.close()
    until(lambda: node.peers() == [])
    node["lost"] = 1
    with pytest.raises(rs2p.Error, match="no peer"):
        node.close()


@pytest.mark.long
def test_a_map_far_above_the_limit_of_a_value_is_read_and_watched(start):
    node, expected = start(), {}
    for delta in range(60):
        entries = {f"{delta}/{number}": "x" * 90 for number in range(5000)}
        node.patch("map", entries)
        expected |= entries
    with node.watch("map", current=True) as changes:
        assert node["map"] == next(changes).value == node.copy()["map"] == expected


@pytest.mark.long
@pytest.mark.parametrize("way", ["watch", "events"])
def test_a_stalled_reader_holds_at_most_50_mb_of_the_versions_of_a_map(start, way):
    node = start()
    node.patch("map", {f"{number:07}": "x" * 90 for number in range(8500)})
    tracemalloc.start()
    try:
        with getattr(node, way)() as stalled:
            # Each version has to arrive, and together they are far more than the bound.
            for number in range(100):
                with node.watch("map") as changes:
                    node.patch("map", {"n": number})
                    next_of(changes, "update")
            assert stalled.get(0)
            peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    print(peak // 1_000_000, "MB")
    assert peak < 50_000_000
