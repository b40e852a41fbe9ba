"""Runs the example services against a consistent ring over TLS, whose members are killed in turn.

`test_services.py` starts this in new namespaces. Each member gets a further network namespace.
The argument can name a proxy. The services then have its URL, and each member is cut off first.
With `clocks` instead, the clocks of the members step, and a hidden tab leads and is cut off.
"""

import http.client
import json
import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import proxies
import tab
from relay import Relay
from support import ROOT, certificate, clock_variables, rust_example, set_clock, states, until

import rs2p

HOME, WORKERS, HAS_CLOCKS = Path.cwd(), 3, sys.argv[1] == "clocks"
PROXY = "" if HAS_CLOCKS else sys.argv[1]
PORTS = {"python": 8000, "node": 8001, "rust": 8002}
HOSTS = [f"10.77.0.{2 + number}" for number in range(3)]
URLS = [f"https://{host}:4480" for host in HOSTS]
#: Rust has no shared monotonic time, nor has a page. They print milliseconds from 1970.
BOOT = time.time_ns() - time.monotonic_ns()


def ip(*lines, inside=()):
    for line in lines:
        subprocess.run([*inside, "ip", *line.split()], check=True)


def machine(number):
    """Returns the prefix of its commands."""
    keeper = subprocess.Popen(
        ["unshare", "-n", "sh", "-c", "echo; exec sleep 900"], stdout=subprocess.PIPE
    )
    keeper.stdout.readline()
    inside = ["nsenter", "-t", str(keeper.pid), "-n"]
    ip(f"link add near{number} up master hub type veth peer name far netns {keeper.pid}")
    ip(f"addr add {HOSTS[number]}/24 dev far", "link set far up", "link set lo up", inside=inside)
    return inside


class Ring:
    def __init__(self):
        ip("link set lo up", "link add hub up type bridge", "addr add 10.77.0.1/24 dev hub")
        self.machines = [machine(number) for number in range(3)]
        self.cert, self.key = certificate(HOME, ",".join(f"IP:{host}" for host in HOSTS))
        self.token = HOME / "token"
        self.token.touch(0o600)
        self.token.write_text(f"{os.urandom(16).hex()} no-backup\n")
        self.members = {}
        for number in range(3):
            self.start(number)
        until(self.init)
        until(self.is_whole)

    def init(self):
        try:
            with rs2p.attach("m0") as member:
                member.init()
        except rs2p.Unreachable:
            return False
        return True

    def start(self, number):
        others = [f"--connect={host}:4440" for host in HOSTS if host != HOSTS[number]]
        command = [os.environ["RS2P_BIN"], "chord", "-q"]
        command += [f"--name=m{number}", f"--listen={HOSTS[number]}:4440", "--insecure", *others]
        command += [f"--http={HOSTS[number]}:4480", f"--http-token={self.token}"]
        command += [f"--http-cert={self.cert}", f"--http-key={self.key}"]
        command += [f"--allow-origin={tab.ORIGIN}"]
        (HOME / str(number)).mkdir(exist_ok=True)
        env = os.environ | (clock_variables(HOME / str(number)) if HAS_CLOCKS else {})
        self.members[number] = subprocess.Popen(
            [*self.machines[number], *command], stdin=subprocess.DEVNULL, env=env
        )

    def cut(self, number, action):
        """Adds or deletes the cut between a member and the others. Clients still reach it."""
        others = (host for host in HOSTS if host != HOSTS[number])
        ip(*(f"route {action} blackhole {host}" for host in others), inside=self.machines[number])

    def is_whole(self):
        try:
            for number in self.members:
                with rs2p.attach(f"m{number}") as member:
                    replicas = member.status()["chord"]["replicas"]
                    if len(replicas) < 3 or not member.command("health")["ready"]:
                        return False
        except rs2p.Error:
            return False
        return True


class Visitors:
    """Each increments the counter through one service, until `stop`."""

    def __init__(self):
        self.counted = {name: [] for name in PORTS}
        self.unknown, self.refused, self.broken = [], [], []
        self.stopped = threading.Event()
        self.threads = [threading.Thread(target=self.visit, args=[it]) for it in [*PORTS] * 2]
        for thread in self.threads:
            thread.daemon = True
            thread.start()

    def visit(self, name):
        while not self.stopped.wait(0.1):
            answer = request(name, "POST", "/visits")
            if "visits" in answer:
                self.counted[name].append(answer["visits"])
            elif "unknown" in answer:
                (self.unknown if answer["unknown"] else self.refused).append(answer)
            else:
                self.broken.append(answer)

    def await_progress(self):
        before = {name: len(counted) for name, counted in self.counted.items()}
        until(lambda: all(len(self.counted[name]) > before[name] + 4 for name in PORTS))

    def stop(self):
        self.stopped.set()
        for thread in self.threads:
            thread.join()


def request(name, method, path):
    connection = http.client.HTTPConnection("127.0.0.1", PORTS[name], timeout=120)
    try:
        connection.request(method, path)
        return json.load(connection.getresponse())
    except OSError as error:
        return {"error": repr(error)}
    finally:
        connection.close()


def start_services(ring):
    env = {name: os.environ[name] for name in ("PATH", "PYTHONPATH")}
    env |= {"RS2P_TOKEN_FILE": ring.token, "RS2P_CA": ring.cert, "RS2P_BIN": "/nonexistent"}
    env |= {"LEASE": "20", "TERM_SECONDS": "2", "HOME": HOME / "services"}
    env["HOME"].mkdir()
    gunicorn = [sys.executable, "-Bm", "gunicorn", "-k", "gevent", f"--workers={WORKERS}"]
    gunicorn += [f"--bind=127.0.0.1:{PORTS['python']}", "--timeout=300", "--log-level=warning"]
    gunicorn += ["--chdir", ROOT / "clients/python/examples", "service:Service()"]
    commands = {"python": gunicorn, "node": ["node", ROOT / "clients/node/examples/service.js"]}
    commands["rust"] = [rust_example("service")]
    urls = f"http://127.0.0.1:{proxies.PORT}" if PROXY else ",".join(URLS)
    with open(HOME / "leaders", "a") as log:
        return {
            name: subprocess.Popen(
                command,
                stdout=log,
                env=env | {"RS2P_NODE": urls, "PORT": str(PORTS[name])},
            )
            for name, command in commands.items()
        }


def registered(name):
    return set(request(name, "GET", "/services").get("services", []))


def leaders():
    rows = (line.split() for line in (HOME / "leaders").read_text().split("\n")[:-1])
    rows = ((int(row[3]), int(row[2]), row[1]) for row in rows if row[:1] == ["leader"])
    return sorted(
        (at * 10**6 - BOOT if name.startswith(("rust", "tab")) else at, token, name)
        for at, token, name in rows
    )


def await_leader(language=""):
    since = time.monotonic_ns()
    until(lambda: any(at > since and name.startswith(language) for at, _, name in leaders()))


def settings_of(worker, workers):
    """Only this worker accepts the request, because the others are paused."""
    language = worker.split("-")[0]
    others = [int(it.split("-")[1]) for it in workers - {worker} if it.startswith(language)]
    try:
        for pid in others:
            os.kill(pid, signal.SIGSTOP)
        until(lambda: all(states(pid) == {"T"} for pid in others))
        answer = request(language, "GET", "/settings")
    finally:
        for pid in others:
            os.kill(pid, signal.SIGCONT)
    assert answer["worker"] == worker
    return answer["settings"]


def persist(call):
    """Repeats a write that may be repeated."""

    def succeeds():
        try:
            call()
        except rs2p.Error as error:
            return print(error)
        return True

    until(succeeds)


def step_clocks(visitors: Visitors) -> None:
    """After each step, all three languages have to lead again."""
    for seconds in (-30, 0):
        for number in range(3):
            set_clock(HOME / str(number), seconds)
        visitors.await_progress()
        for language in PORTS:
            await_leader(language)


def lead_in_hidden_tab(ring: Ring) -> None:
    """The tab works until its signal aborts, which has to be before the next leader begins."""
    line, page = Relay(URLS[0]), tab.Tab(HOME)
    line.target = (HOSTS[0], 4480)
    url, token = line.url.replace("http", "https"), ring.token.read_text().strip()
    page.run(f"""
        const ring = await rs2p.attach("{url}", {{ token: "{token}" }});
        const lock = (globalThis.lock = await ring.lock("leader", {{ lease: 20_000 }}));
        globalThis.lines = [`leader tab ${{lock.token}} ${{Date.now()}}`];
        lock.signal.onabort = () => lines.push(`leader tab ${{lock.token}} ${{Date.now()}}`);
    """)
    page.hide()
    time.sleep(20)
    assert not page.run("return lock.signal.aborted"), "a hidden tab has not renewed its lock"
    line.silent = list(line.sockets)
    line.is_down = True
    await_leader()
    lines = page.run("return lines")
    assert len(lines) == 2, "the tab still leads"
    with open(HOME / "leaders", "a") as log:
        log.write("".join(f"{it}\n" for it in lines))
    page.browser.terminate()


def main():
    ring = Ring()
    admin = rs2p.attach(URLS, token_file=ring.token, ca=ring.cert)
    persist(lambda: admin.update({f"settings/old{number}": number for number in range(3)}))
    services = start_services(ring)
    if PROXY:  # The services have to start without it.
        until(lambda: all("worker" in request(name, "GET", "/settings") for name in PORTS))
        getattr(proxies, PROXY)([f"{host}:4480" for host in HOSTS], ring.cert)
    workers = until(lambda: len(names := registered("python")) == WORKERS + 2 and names)
    until(lambda: all(registered(name) == workers for name in PORTS))
    visitors = Visitors()
    visitors.await_progress()

    if HAS_CLOCKS:
        step_clocks(visitors)
        lead_in_hidden_tab(ring)
    for number in range(3):
        await_leader()
        if PROXY:
            ring.cut(number, "add")
            visitors.await_progress()
            await_leader()
            ring.cut(number, "del")
            until(ring.is_whole)
        ring.members[number].kill()
        ring.members[number].wait()
        persist(lambda number=number: admin.set("settings/round", number))
        persist(lambda number=number: admin.pop(f"settings/old{number}", None))
        visitors.await_progress()
        await_leader()
        ring.start(number)
        until(ring.is_whole)
        until(lambda: all(registered(name) == workers for name in PORTS))
    visitors.stop()

    for worker in workers:
        until(lambda worker=worker: settings_of(worker, workers) == {"round": 2})

    counted = [number for numbers in visitors.counted.values() for number in numbers]
    total = until(lambda: admin["visits"])
    assert not visitors.broken, visitors.broken
    assert len(set(counted)) == len(counted), "two increments have the same result"
    assert max(counted) <= total
    assert len(counted) <= total <= len(counted) + len(visitors.unknown)

    for language in PORTS:
        until(lambda language=language: any(it[2].startswith(language) for it in leaders()))
    services["node"].terminate()
    services["rust"].send_signal(signal.SIGINT)
    assert services["node"].wait() == services["rust"].wait() == 0
    services["python"].send_signal(signal.SIGHUP)
    until(lambda: len(names := registered("python")) == WORKERS and not names & workers)
    await_leader("python")
    services["python"].terminate()
    assert services["python"].wait() == 0
    assert until(lambda: [admin.ls("services/")]) == [[]]

    # In the order of time, a term that has been followed by another one never shows again.
    terms = [(token, name) for _, token, name in leaders()]
    assert terms == sorted(terms) and len(set(terms)) == len(dict(terms)), "leaders overlap"
    print(
        f"{len(counted)} increments acknowledged, {len(visitors.unknown)} unknown, "
        f"{len(visitors.refused)} refused; the counter is {total}; {len(set(terms))} terms"
    )


if __name__ == "__main__":
    main()
