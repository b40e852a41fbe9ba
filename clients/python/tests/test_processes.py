"""Starts and ends, dead and frozen nodes, threads, forks and signals."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import LIMIT, states, until

import rs2p


def test_a_failed_start_gives_its_reason(start):
    with pytest.raises(rs2p.Usage, match="--colour"):
        rs2p.sync(colour="green")
    with pytest.raises(rs2p.Error, match="in use"):
        rs2p.sync(listen=(node := start()).address)
    with pytest.raises(rs2p.Unreachable, match="cannot run"):
        rs2p.sync(program="/nonexistent")
    with pytest.raises(rs2p.Unreachable):
        rs2p.attach("absent")
    node.close()


def test_an_attached_client_follows_a_restart_but_not_another_node(start):
    with start(name="app") as node:
        rs2p.attach("app").close()
        attached = rs2p.attach("app")
        attached["k"] = 1
    assert not states(node.pid)
    with start(name="app"):
        assert attached["k"] == 1
        with pytest.raises(rs2p.Unreachable):
            node.get("k")
    with start(name="app", memory=True), pytest.raises(rs2p.Unreachable):
        attached.get("k")


def test_an_unreferenced_node_ends():
    pid = rs2p.mesh().pid
    until(lambda: not states(pid))


def test_a_node_ends_with_its_killed_parent_although_a_fork_lives(python):
    parent = python("""
import os, sys, rs2p
node = rs2p.sync()
if os.fork() == 0:
    print(node.pid)
sys.stdin.read()
""")
    pid = int(parent.stdout.readline())
    assert states(pid)
    parent.kill()
    until(lambda: not states(pid))


def test_a_dead_node_is_an_exception(start):
    node = start("chord")
    changes = node.watch("k")
    with pytest.raises(rs2p.LockLost), node.lock("job") as guard:
        os.kill(node.pid, signal.SIGKILL)
        assert guard.lost.wait(LIMIT)
    for call in (lambda: list(changes), lambda: node.get("k")):
        with pytest.raises(rs2p.Unreachable):
            call()


def test_a_frozen_node_is_an_exception(start, frozen):
    node = start(client_timeout=0.2)
    with frozen(node), pytest.raises(rs2p.Unresponsive):
        node.get("k")


def test_only_a_frozen_node_exceeds_the_time_limit(start, frozen):
    node = start("chord", client_timeout=8)
    with node.watch("k") as changes:
        with node.lock("job"), pytest.raises(rs2p.Conflict):
            node.command("lock_acquire", "job", "9s", "9s")
        assert changes.get(0) is None
        with frozen(node), ThreadPoolExecutor() as pool:
            calls = [pool.submit(list, changes), pool.submit(node.set, "k", "x" * 900_000)]
            assert all(isinstance(call.exception(), rs2p.Unresponsive) for call in calls)


def test_the_lock_of_a_frozen_node_ends_at_its_deadline(start, frozen):
    node = start("chord", client_timeout=3600)
    with pytest.raises(rs2p.LockLost), node.lock("job", lease=5) as guard, frozen(node):
        assert guard.lost.wait(LIMIT)


def test_threads_get_their_own_answers(start):
    node = start()

    def work(number):
        node[str(number)] = number
        return node[str(number)]

    with ThreadPoolExecutor(16) as pool:
        assert list(pool.map(work, range(500))) == list(range(500))


def test_forks_share_the_node_but_neither_end_it_nor_hold_its_locks(python):
    parent = python("""
import os, sys, threading, rs2p
def work(key):
    for number in range(100):
        node[key] = [key, number]
        assert node[key] == [key, number]
with rs2p.chord() as node, node.lock("job") as guard:
    work("before")
    thread = threading.Thread(target=work, args=["thread"])
    thread.start()
    for child in range(3):
        if os.fork() == 0:
            assert not guard.held
            work(str(child))
            sys.exit()
    work("parent")
    thread.join()
    assert [os.wait()[1] for _ in range(3)] == [0, 0, 0]
    assert guard.held and node["thread"] == ["thread", 99]
""")
    assert parent.wait(2 * LIMIT) == 0


def test_ctrl_c_spares_the_node_and_drops_the_pending_answer(python):
    parent = python("""
import os, signal, threading, rs2p
signal.signal(signal.SIGINT, signal.default_int_handler)
with rs2p.chord() as node:
    with node.lock("job"):
        node["k"] = 1
        command = lambda: node.command("lock_acquire", "job", "9s", "50s")
        for wait in (node.lock("job").__enter__, command):
            try:
                threading.Timer(0.3, os.killpg, [0, signal.SIGINT]).start()
                wait()
            except KeyboardInterrupt:
                print(node["k"])
    print(node["k"])
""")
    assert parent.communicate(timeout=2 * LIMIT)[0].split() == ["1"] * 3
