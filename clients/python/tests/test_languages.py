"""Both clients together with the program, py2p and js2p."""

import json
import os
import signal
from pathlib import Path

from support import ROOT, VALUES, interop, states, until

PEERS = ROOT / "tests/interop/peers"
NODE_CLIENT = ROOT / "clients/node"

JS_DICTIONARY = """
const [client, subnet, connect] = process.argv.slice(1);
require(client).sync({ subnet, connect }).then(async (node) => {
  for await (const line of require("readline").createInterface({ input: process.stdin })) {
    const [reply, ...words] = JSON.parse(line);
    const value = await node[reply](...words).catch(String);
    console.log(JSON.stringify({ reply, value }));
  }
});
"""

# Each worker logs a span of the machine's monotonic clock, if it still holds the lock after it.
PY_WORKER = """
import sys, time, rs2p
name, log = sys.argv[1:]
ring = rs2p.attach(name)
for _ in range(3000):
    try:
        with ring.lock("job", lease=3, wait=5) as guard, open(log, "a") as file:
            begin = time.monotonic_ns()
            time.sleep(0.05)
            end = time.monotonic_ns()
            guard.check()
            file.write(f"{begin} {end} {guard.token} {name}\\n")
    except rs2p.Error as error:
        print(name, error, file=sys.stderr)
    time.sleep(0.1)
"""

JS_WORKER = """
const [client, name, log] = process.argv.slice(1);
const sleep = require("timers/promises").setTimeout;
async function work(lock) {
  const begin = process.hrtime.bigint();
  await sleep(50);
  const end = process.hrtime.bigint();
  if (lock.held) require("fs").appendFileSync(log, `${begin} ${end} ${lock.token} ${name}\\n`);
}
(async () => {
  for (let round = 0, ring; round < 3000; round++) {
    try {
      ring ??= await require(client).attach(name);
      await ring.withLock("job", work, { lease: 3000, wait: 5000 });
    } catch (error) {
      console.error(name, error.message);
      await ring?.close().catch(() => {});
      ring = undefined;
    }
    await sleep(100);
  }
})();
"""


def ask(peer, command):
    print(json.dumps(command), file=peer.stdin, flush=True)
    answer = next(it for it in map(json.loads, peer.stdout) if "event" not in it)
    assert "error" not in answer
    return answer


def join(peer, address):
    host, port = address.split(":")
    ask(peer, {"cmd": "connect", "host": host, "port": int(port)})
    until(lambda: ask(peer, {"cmd": "peers"})["peers"])


def test_five_implementations_share_a_dictionary(start, spawn, monkeypatch):
    monkeypatch.setenv("NODE_PATH", str(interop("js/node_modules")))
    program = [os.environ["RS2P_BIN"], "sync", "--json", "--memory"]
    rust = spawn(*program, "--subnet=five", "--listen=127.0.0.1:0")
    address = json.loads(rust.stdout.readline())["listen"]
    python = start(subnet="five", connect=address)
    node = spawn("node", "-e", JS_DICTIONARY, NODE_CLIENT, "five", address)
    options = ["--kind", "sync", "--subnet", "five"]
    py2p = spawn(interop("py/bin/python"), "-B", PEERS / "py_peer.py", *options)
    js2p = spawn("node", PEERS / "js_peer.js", *options)

    data = {name: {"by": [name, 7, "成功"]} for name in ("rust", "python", "node", "py2p", "js2p")}
    python["python"] = data["python"]
    ask(rust, ["set", "rust", "json:" + json.dumps(data["rust"])])
    ask(node, ["set", "node", data["node"]])
    for name, peer in (("py2p", py2p), ("js2p", js2p)):
        join(peer, address)
        ask(peer, {"cmd": "set", "key": name, "value": data[name]})

    def values(key):
        answers = [ask(peer, ["get", key]) for peer in (rust, node)]
        answers += [ask(peer, {"cmd": "get", "key": key}) for peer in (py2p, js2p)]
        return [python.get(key), *(answer.get("value") for answer in answers)]

    until(lambda: python.copy() == data and ask(rust, ["status"])["sync"]["keys"] == 5)
    until(lambda: all(values(key) == [value] * 5 for key, value in data.items()))


def test_values_pass_through_py2p_unchanged(start, spawn):
    options = ["--kind", "sync", "--subnet", "through"]
    py2p = spawn(interop("py/bin/python"), "-B", PEERS / "py_peer.py", *options)
    with start(subnet="through") as writer:
        writer["k"] = VALUES
        join(py2p, writer.address)
        until(lambda: ask(py2p, {"cmd": "keys"})["keys"])
    reader = start(subnet="through")
    join(py2p, reader.address)
    assert repr(until(lambda: reader.get("k"))) == repr(VALUES)


def test_holders_never_overlap_while_members_are_killed(start, spawn, python, home):
    members, log = {}, Path(home, "spans")
    log.touch()

    def start_member(name):
        others = [member.address for member in members.values()]
        members[name] = start("chord", name=name, connect=others)

    def is_replicated():
        return all(len(it.status()["chord"]["replicas"]) == 3 for it in members.values())

    def spans():
        rows = (line.split() for line in log.read_text().split("\n")[:-1])
        return [(int(begin), int(end), int(token), name) for begin, end, token, name in rows]

    def each_worker_gets_a_turn():
        before = len(spans())
        until(lambda: {span[3] for span in spans()[before:]} >= set(members))

    for name in "abc":
        start_member(name)
    until(is_replicated)
    python(PY_WORKER, "a", log)
    python(PY_WORKER, "b", log)
    spawn("node", "-e", JS_WORKER, NODE_CLIENT, "c", log)
    each_worker_gets_a_turn()
    # One of the three owns the lock's key.
    for name in "abc":
        pid = members[name].pid
        os.kill(pid, signal.SIGKILL)
        del members[name]
        until(lambda pid=pid: not states(pid))
        each_worker_gets_a_turn()
        start_member(name)
        until(is_replicated)
    each_worker_gets_a_turn()

    ordered = sorted(spans())
    for (_, end, token, _), (begin, _, next_token, _) in zip(ordered, ordered[1:]):
        assert end < begin and token < next_token
