"""The cases that the clients for Rust, Python and JavaScript all have to pass.

Each language has a driver, which reads one step as a JSON array, runs it, and prints its result.
"""

import json
import os
import re
import signal
import struct
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from functools import partial
from pathlib import Path

import pytest
from support import LIMIT, ROOT, VALUES, clock_variables, rust_example, set_clock, until

import rs2p

#: A lease that outlasts each test.
HOUR = 3600


class Failure(Exception):
    pass


class Driver:
    def __init__(self, process):
        self.process = process

    def __getattr__(self, name):
        return partial(self.step, name)

    def attach(self, node, timeout=LIMIT, lazy=False):
        self.step("attach", node, timeout, lazy)

    def step(self, *words):
        print(json.dumps(words), file=self.process.stdin, flush=True)
        answer = json.loads(self.process.stdout.readline())
        if "result" not in answer:
            raise Failure(answer)
        return answer["result"]

    def changes_until_resumed(self, prefix):
        events = iter(partial(self.next, prefix), "resumed")
        return dict(event for event in events if event != "stale")


@contextmanager
def fails(kind, unknown=False):
    with pytest.raises(Failure) as caught:
        yield
    [answer] = caught.value.args
    found = re.sub("(?<=.)(?=[A-Z])", "_", answer["kind"]).lower()
    assert (found, answer["unknown"]) == (kind, unknown), answer


@pytest.fixture(params=["rust", "python", "javascript"])
def driver(request, spawn, token):
    commands = {
        "rust": lambda: [rust_example("suite_driver")],
        "python": lambda: [sys.executable, ROOT / "clients/python/tests/suite_driver.py"],
        "javascript": lambda: ["node", ROOT / "clients/node/test/suite-driver.js"],
    }
    env = {**os.environ, "RS2P_TOKEN_FILE": token}
    return lambda **more: Driver(spawn(*commands[request.param](), env={**env, **more}))


@pytest.fixture
def client(driver):
    return driver()


class Clocks:
    """The clocks of the processes that have the variables `env`."""

    def __init__(self, home):
        library, self.path = Path(home, "clocks.so"), Path(home, "clocks")
        source = Path(__file__).with_name("clocks.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
        self.path.write_bytes(bytes(16))
        self.env = {"LD_PRELOAD": str(library), "CLOCKS": str(self.path)}

    def set(self, suspended, stepped):
        with self.path.open("r+b") as file:
            file.write(struct.pack("qq", suspended, suspended + stepped))


@pytest.fixture
def clocks(home):
    return Clocks(home) if sys.platform == "linux" else pytest.skip("it needs the clocks of Linux")


@pytest.fixture
def member(start, token):
    def member(kind="chord", **options):
        node = start(kind, http="127.0.0.1:0", http_token=token, **options)
        node.url = node.status()["http"]
        until(lambda: node.command("health")["ready"])
        return node

    return member


@pytest.fixture
def small_member(member, home):
    program = Path(home, "small")
    program.write_text('#!/bin/sh\nulimit -d 262144 && exec "$RS2P_BIN" "$@"\n')
    program.chmod(0o700)
    return partial(member, program=program)


def is_free(node, key):
    try:
        with node.lock(key, wait=0):
            return True
    except rs2p.Conflict:
        return False


def test_keys_counters_and_values(client, member):
    node = member()
    client.attach(node.url)
    for key in ("a", "--force", "hex:00", '成"功'):
        assert (client.get(key), client.has(key), client.delete(key)) == (None, False, False)
        client.set(key, key)
        assert node[key] == client.get(key) == client.pop(key) == key
    assert client.set_if("a", None, {"x": 1}) and not client.set_if("a", None, 2)
    assert client.merge("a", {"y": [True]}) == {"x": 1, "y": [True]}
    assert client.ttl("a") is None and client.touch("a", HOUR) and 0 < client.ttl("a") <= HOUR + 1
    assert client.set_if("a", client.get("a"), 2) and 0 < client.ttl("a") <= HOUR + 1
    with fails("not_found"):
        client.ttl("absent")
    with fails("too_large"):
        client.update({"b/0": 1, "b/" + "k" * 2000: 1, "b/3": 1})
    client.update({"b/2": "", "b/1": "json:1"})
    assert client.get_many(["b/2", "absent", "b/1"]) == ["", None, "json:1"]
    assert (client.keys("b/"), client.sizes("b/"), client.len()) == (["b/1", "b/2"], [6, 0], 3)
    client.clear("b/")
    assert client.has("a") and client.delete("a") and client.len() == 0
    assert sorted(client.count("n", 20)) == list(range(1, 21))
    deep = 0
    for _ in range(50):
        deep = {1: deep}
    for value in [*VALUES, deep, os.urandom(70_000)]:
        node["from"] = value
        client.copy("from", "to")
        assert node["to"] == value


@pytest.mark.parametrize("way", ["name", "url"])
def test_init_creates_the_ring_of_waiting_members_once(client, start, token, way):
    first = start("chord", await_init=True)
    options = {"name": "n", "memory": True, "http": "127.0.0.1:0", "http_token": token}
    second = start("chord", connect=first.address, **options)
    client.attach(second.status()["http"] if way == "url" else "n")
    assert not second.command("health")["ready"]
    assert client.init() is True
    client.set("a", 1)
    assert client.init() is False
    assert until(lambda: first.get("a")) == 1
    assert first.status()["chord"]["partition"] == "consistency"


def test_init_creates_nothing_while_a_member_is_silent(client, start):
    first = start("chord", await_init=True)
    second = start("chord", name="n", memory=True, connect=first.address)
    client.attach("n")
    first.close()
    with fails("timeout"):
        client.init()
    assert second.status()["chord"]["ring_id"] is None


@pytest.mark.parametrize("way", ["name", "url"])
def test_locks_and_registrations_end_with_their_holder(client, member, way):
    node = member(name="n", memory=True)
    client.attach(node.url if way == "url" else "n")
    lock = client.lock("job", HOUR, LIMIT)
    assert client.held(lock) and client.lock("job", HOUR, 0) is None
    client.release(lock)
    assert client.held(client.lock("job", 24 * HOUR, 0))
    for key in ("one", "two"):
        client.register(key, {"port": 1}, HOUR)
    client.unregister("one")
    assert node.copy() == {"two": {"port": 1}}
    client.close()
    assert is_free(node, "job") and not node.copy()
    with fails("unreachable"):
        client.get("two")


def test_a_client_starts_in_an_outage_and_goes_on_after_another(client, member, relay):
    node = member()
    line = relay(node.url)
    line.cut()
    with fails("unreachable"):
        client.attach(line.url)
    client.attach(line.url, lazy=True)
    line.is_down = False
    client.update({"w/same": 1, "w/changed": 1, "w/gone": 1})
    client.watch("w/", True)
    assert len(list(iter(partial(client.next, "w/"), "caught_up"))) == 3
    lock = client.lock("job", HOUR, LIMIT)
    client.register("service", 1, HOUR)

    line.answers.clear()
    increment = ThreadPoolExecutor().submit(client.count, "n", 1)
    until(lambda: node.get("n"))
    line.cut()
    line.answers.set()
    with fails("unreachable", unknown=True):
        increment.result()
    node["w/changed"] = 2
    del node["w/gone"], node["service"]
    line.is_down = False

    assert client.changes_until_resumed("w/") == {"w/changed": 2, "w/gone": None}
    until(lambda: node.get("service"))
    assert client.get("n") == 1 and client.held(lock) and not is_free(node, "job")
    client.release(lock)
    assert is_free(node, "job")


def test_a_registration_that_continues_overwrites_no_later_holder(client, member, relay):
    node = member()
    line = relay(node.url)
    client.attach(line.url)
    client.register("service", 1, HOUR)

    line.cut()
    node["service"] = 2
    line.is_down = False
    until(lambda: not client.registered("service"))
    assert node["service"] == 2


@pytest.mark.parametrize("kind", ["chord", "sync"])
def test_a_later_registration_takes_over_and_the_earlier_one_deletes_nothing(client, member, kind):
    node = member(kind)
    client.attach(node.url)
    earlier = node.register("service", "up", expire=HOUR)
    client.register("service", "up", HOUR)
    earlier.close()
    assert node["service"] == "up"
    with node.register("service", "up", expire=HOUR):
        client.unregister("service")
        assert node["service"] == "up"
    assert "service" not in node


def test_a_suspend_counts_as_elapsed_and_a_step_of_the_date_does_not(driver, member, clocks):
    node, client = member(), driver(**clocks.env)
    client.attach(node.url)
    lock = client.lock("job", HOUR, LIMIT)
    client.register("service", 1, HOUR)
    clocks.set(suspended=0, stepped=2 * HOUR)
    assert client.held(lock)

    del node["service"]  # It would expire during the suspend.
    clocks.set(suspended=2 * HOUR, stepped=-2 * HOUR)
    assert not client.held(lock)
    until(lambda: node.get("service"))
    assert client.registered("service")


def test_the_program_counts_a_suspend_and_no_step_of_the_date(member, spawn, clocks):
    node = member(name="n", memory=True)
    run = partial(spawn, os.environ["RS2P_BIN"], env={**os.environ, **clocks.env, "RS2P_NODE": "n"})
    keep = run("keep", "service", "up", "--expire", "1h", "--json")
    lock = run("lock", "job", "--lease", "1h", "--", "sh", "-c", "echo held; exec cat")
    assert keep.stdout.readline() and lock.stdout.readline()
    clocks.set(suspended=0, stepped=2 * HOUR)
    with pytest.raises(subprocess.TimeoutExpired):
        lock.wait(1)

    del node["service"]
    clocks.set(suspended=2 * HOUR, stepped=-2 * HOUR)
    assert lock.wait(LIMIT) == 7
    until(lambda: node.get("service"))
    assert keep.poll() is None


@pytest.fixture(params=["name", "url", "a dead url too"])
def restorable(request, member, relay):
    """The address of a ring, and a function that creates the ring anew."""
    node = member(name="n", memory=True)
    line, dead = relay(node.url), relay(node.url)
    dead.cut()

    def restore():
        nonlocal node  # An unreferenced client ends its node.
        node.close()
        node = member(name="n", memory=True)
        line.lead_to(node.url)

    addresses = {"name": "n", "url": line.url, "a dead url too": f"{line.url},{dead.url}"}
    return addresses[request.param], restore


def test_a_client_ends_when_its_ring_was_created_anew(client, restorable):
    address, restore = restorable
    client.attach(address)
    client.watch("w/", False)
    client.register("service", 1, HOUR)
    restore()
    with fails("other_network"):
        client.changes_until_resumed("w/")
    until(lambda: not client.registered("service"))
    for step in (["get", "service"], ["lock", "job", HOUR, HOUR]):
        with fails("other_network"):
            client.step(*step)


def test_the_program_ends_when_its_ring_was_created_anew(restorable, spawn, token):
    address, restore = restorable
    env = {**os.environ, "RS2P_NODE": address, "RS2P_TOKEN_FILE": token}
    commands = [
        spawn(os.environ["RS2P_BIN"], *words, "--json", env=env, stderr=subprocess.STDOUT)
        for words in (["keep", "service", "up"], ["watch", "w/", "--reconnect", "--current"])
    ]
    for command in commands:
        assert command.stdout.readline()
    restore()
    for command in commands:
        assert command.wait(LIMIT) == 8 and "created anew" in command.stdout.read()


@pytest.mark.parametrize("restorable", ["url"], indirect=True)
def test_the_program_ends_a_job_when_the_ring_of_its_lock_was_created_anew(
    restorable, spawn, token
):
    address, restore = restorable
    env = {**os.environ, "RS2P_NODE": address, "RS2P_TOKEN_FILE": token}
    words = ["lock", "job", "--lease=1h", "--", "sh", "-c", "echo held; exec sleep 3600"]
    command = spawn(os.environ["RS2P_BIN"], *words, env=env, stderr=subprocess.STDOUT)
    assert command.stdout.readline() == "held\n"
    restore()
    assert command.wait(LIMIT) == 8 and "created anew" in command.stdout.read()


def test_a_lazy_client_looks_for_a_member_beyond_its_timeout(client, member, relay):
    node = member()
    node["w/a"] = 1
    line = relay(node.url)
    line.cut()
    client.attach(line.url, timeout=2, lazy=True)
    client.watch("w/", True)
    assert client.next("w/") == "stale"
    begun = time.monotonic()
    with pytest.raises(Failure):
        client.lock("job", HOUR, 5)
    assert time.monotonic() - begun > 4  # Load can only prolong it.
    line.is_down = False
    until(lambda: client.next("w/") == ["w/a", 1])


def test_only_a_member_that_refuses_the_token_ends_a_client(client, member, relay):
    node = member()
    line = relay(node.url)
    line.status = 403
    with fails("usage"):
        client.attach(line.url)
    line.status = None
    client.attach(line.url)
    client.watch("w/", False)
    client.register("service", 1, HOUR)
    lock = client.lock("job", HOUR, LIMIT)
    for line.status in (401, 403, 404, 429, 500):
        line.refused = 0
        line.cut()
        until(lambda: line.refused >= 2)
    node["w/a"] = 1
    del node["service"]
    line.is_down, line.status = False, None
    assert client.changes_until_resumed("w/") == {"w/a": 1} and client.held(lock)
    until(lambda: node.get("service"))

    line.rewrite = lambda it: it.replace(b"Bearer ", b"Bearer wrong")
    line.cut()
    line.is_down = False
    with fails("usage"):
        client.changes_until_resumed("w/")


@pytest.mark.parametrize("way", ["name", "url"])
@pytest.mark.parametrize("kind", ["chord", "sync"])
def test_a_node_renews_nothing_for_a_frozen_holder(client, member, kind, way):
    node = member(kind, name="n", memory=True)
    client.attach(node.url if way == "url" else "n")
    lock = client.lock("job", 6, LIMIT) if kind == "chord" else None
    client.register("service", 1, 6)
    client.process.send_signal(signal.SIGSTOP)
    # One lease, and the second to which a node rounds its end.
    time.sleep(6 + 1.5)
    assert "service" not in node
    with node.lock("job", wait=2) if kind == "chord" else nullcontext():
        client.process.send_signal(signal.SIGCONT)
        assert kind == "sync" or not client.held(lock)


@pytest.mark.long
@pytest.mark.parametrize("way", ["name", "url"])
def test_a_registration_returns_after_its_node_was_frozen(client, member, frozen, way):
    node = member(name="n", memory=True)
    client.attach(node.url if way == "url" else "n")
    client.register("service", 1, 3)
    with frozen(node):
        # The key expires while a renewal waits for the node.
        time.sleep(3 + 1.5)
    # By now the node has answered that renewal, and a key that nothing renews is gone.
    time.sleep(2)
    until(lambda: node.get("service"))
    assert client.registered("service")


@pytest.mark.parametrize("way", ["name", "url"])
def test_locks_need_no_clock_of_their_member(client, member, home, way):
    program = Path(home, "stepping")
    variables = " ".join(f"{name}={value}" for name, value in clock_variables(home).items())
    program.write_text(f'#!/bin/sh\n{variables} exec "$RS2P_BIN" "$@"\n')
    program.chmod(0o700)
    node = member(name="n", memory=True, program=program)
    client.attach(node.url if way == "url" else "n")
    lock = client.lock("job", 8, LIMIT)
    set_clock(home, -30)
    time.sleep(9)
    assert client.held(lock) and client.held(client.lock("other", 8, LIMIT))


@pytest.mark.parametrize("step", ["register", "lock"])
def test_a_request_that_is_cancelled_leaves_nothing_behind(client, member, relay, step):
    node = member()
    line = relay(node.url)
    client.attach(line.url)
    client.release(client.lock("first", HOUR, LIMIT))  # This opens the connection.

    def exists():
        return "job" in node or not is_free(node, "job")

    for delay in range(10):
        client.cancel(step, "job", delay / 1000)
        until(lambda: not exists())
    line.answers.clear()
    client.cancel(step, "job", 0.5)
    until(exists)
    line.answers.set()
    until(lambda: not exists())


def test_long_text_comes_back_unchanged(client, member):
    node = member()
    client.attach(node.url)
    for start in ("\ufeff", "json:", "--force", "\U0001f600"):
        for count in (200, 30_000):
            text = start + 'é"\\\n\x00成' * count
            client.set("page", text)
            assert node["page"] == client.get("page") == text
            assert client.set_if("page", text, text + "!") and client.pop("page") == text + "!"


def test_times_are_rounded_up_to_whole_seconds(client, member):
    node = member()
    client.attach(node.url)
    client.set("a", 1)
    assert client.touch("a", HOUR + 0.5) and client.ttl("a") > HOUR - LIMIT
    client.register("service", 1, HOUR + 0.5)
    for lease in (0, 1.5):
        # A loaded machine can take longer than such a lease.
        try:
            assert client.lock(f"job {lease}", lease, LIMIT) is not None
        except Failure as failure:
            assert "too late" in failure.args[0]["text"]


def test_a_lease_of_over_a_day_is_refused(client, member):
    node = member()
    client.attach(node.url)
    with fails("usage"):
        client.lock("job", 24 * HOUR + 1, LIMIT)
    assert client.lock("job", 24 * HOUR, LIMIT) is not None


def test_one_url_gets_one_dial_at_a_time_and_a_silent_one_is_ended(client, member, relay):
    node = member()
    line = relay(node.url)
    line.unanswered = 2
    client.attach(line.url, timeout=HOUR, lazy=True)
    client.watch("w/", True)
    assert client.held(client.lock("job", HOUR, LIMIT)) and client.get("a") is None
    assert line.unanswered == 0 and not line.overlapping_dials


@pytest.mark.long
@pytest.mark.parametrize("kind", ["chord", "sync"])
def test_a_node_of_the_last_release_is_reached(client, member, relay, kind):
    node = member(kind, program=os.environ["RS2P_RELEASED"])
    line = relay(node.url)
    client.attach(line.url)
    client.set("a", "text")
    client.watch("w/", False)
    assert (client.keys(""), client.sizes("")) == (["a"], [4])
    lock = client.lock("job", 6, LIMIT) if kind == "chord" else None
    client.register("service", 1, 6)
    time.sleep(8)
    assert node["service"] == 1
    if kind == "chord":
        assert client.held(lock) and client.lock("job", 6, 0) is None
        client.release(lock)
        assert is_free(node, "job")
    line.cut()
    node.pop("service", None)
    node["w/a"] = 1
    line.is_down = False
    assert client.changes_until_resumed("w/") == {"w/a": 1}
    until(lambda: node.get("service"))
    client.unregister("service")
    assert "service" not in node


@pytest.mark.long
def test_a_lost_hold_leaves_its_successor_alone(client, member):
    node = member()
    client.attach(node.url)
    first = client.lock("job", 12, LIMIT)
    client.register("service", 1, 12)
    node.command("lock_release", "job", node.command("lock_holder", "job")["token"])
    node["service"] = 2
    until(lambda: not client.held(first) and not client.registered("service"))
    second = client.lock("job", HOUR, LIMIT)
    with fails("lock_lost"):
        client.release(first)
    assert client.held(second) and not is_free(node, "job") and node["service"] == 2


@pytest.mark.long
def test_one_url_is_dialled_again_when_its_connections_fall_silent(client, member, relay):
    node = member()
    line = relay(node.url)
    client.attach(line.url, timeout=15)
    client.watch("w/", False)
    lock = client.lock("job", 30, LIMIT)
    line.silent = list(line.sockets)
    node["w/a"] = 1
    assert client.get("w/a") == 1 and client.changes_until_resumed("w/") == {"w/a": 1}
    client.release(lock)
    assert is_free(node, "job")


@pytest.mark.long
def test_one_url_is_dialled_again_when_its_member_is_unready(client, member, relay, spawn, token):
    first = member()
    second, third = (member(connect=first.address) for _ in range(2))
    until(lambda: first.command("health").get("tolerance", {}).get("failures") == 1)
    line = relay(third.url)
    client.attach(line.url)
    client.watch("w/", False)
    lock = client.lock("job", HOUR, LIMIT)
    options = ["--reconnect", "--current", "--json", "-n", line.url, "--token-file", token]
    command = spawn(os.environ["RS2P_BIN"], "watch", "w/", *options)
    assert "caught_up" in command.stdout.readline()
    line.lead_to(second.url)
    for other in (first, second):
        third.disconnect(other.id)
    until(lambda: first.set("w/a", 1) is None)
    assert client.get("w/a") == 1
    until(lambda: client.next("w/") == ["w/a", 1])
    assert any("w/a" in event for event in command.stdout)
    client.release(lock)
    until(lambda: is_free(first, "job"))


@pytest.mark.long
@pytest.mark.parametrize("kind", ["chord", "sync"])
def test_renewals_pass_bulk_data_in_both_directions(client, member, relay, kind):
    node = member(kind)
    node["from"] = os.urandom(600_000)
    line = relay(node.url)
    line.rate = 50_000
    client.attach(line.url, timeout=10)
    lock = client.lock("job", 10, LIMIT) if kind == "chord" else None
    client.register("service", 1, 10)
    changes = node.watch("service")
    client.copy("from", "to")
    assert node["to"] == node["from"] and (kind == "sync" or client.held(lock))
    assert all(event.kind != "delete" for event in iter(partial(changes.get, 0), None))


@pytest.mark.long
def test_a_call_over_a_limit_fails_alone(client, small_member):
    node = small_member("chord")
    client.attach(node.url)
    client.watch("w/", False)
    lock = client.lock("job", HOUR, LIMIT)
    for step in (["set", "a", "x" * 17_000_000], ["fill", "a", 2 << 20], ["fill", "a", 17 << 20]):
        with fails("too_large"):
            client.step(*step)
    client.set("w/a", 1)
    assert client.next("w/") == ["w/a", 1] and client.held(lock)


@pytest.mark.long
def test_listings_come_in_pages(client, small_member):
    node = small_member()
    keys = [f"k/{number:05}" for number in range(10_001)]
    node.set_many(dict.fromkeys(keys, 1))
    for number in range(40):
        node[f"doc/{number}"] = "x" * 500_000
    with pytest.raises(rs2p.Full):
        node.command("items", "doc/")
    client.attach(node.url)
    assert client.sizes("doc/") == [500_000] * 40 and client.keys("k/") == keys
