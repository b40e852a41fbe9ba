"""Runs both example services against a consistent ring over TLS, whose members are killed in turn.

`test_services.py` starts this in new namespaces. The ring gets a further network namespace, so
that the services reach only its HTTPS ports.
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

from support import ROOT, certificate, states, until

import rs2p

HOME, HOST, WORKERS = Path.cwd(), "10.77.0.2", 3
PORTS = {"python": 8000, "node": 8001}
URLS = [f"https://{HOST}:{4480 + number}" for number in range(3)]


class Ring:
    def __init__(self):
        self.keeper = subprocess.Popen(
            ["unshare", "-n", "sh", "-c", "echo; exec sleep 900"], stdout=subprocess.PIPE
        )
        self.keeper.stdout.readline()
        self.inside = ["nsenter", "-t", str(self.keeper.pid), "-n"]
        for prefix, line in [
            ([], f"link add near type veth peer name far netns {self.keeper.pid}"),
            ([], "addr add 10.77.0.1/24 dev near"),
            (self.inside, f"addr add {HOST}/24 dev far"),
            *[([], f"link set {name} up") for name in ("lo", "near")],
            *[(self.inside, f"link set {name} up") for name in ("lo", "far")],
        ]:
            subprocess.run([*prefix, "ip", *line.split()], check=True)
        self.cert, self.key = certificate(HOME, f"IP:{HOST}")
        self.token = HOME / "token"
        self.token.touch(0o600)
        self.token.write_text(f"{os.urandom(16).hex()} no-backup\n")
        self.members = {}
        for number in range(3):
            self.start(number, *([] if number else ["--create"]))
        until(self.is_whole)

    def start(self, number, *options):
        others = [f"--connect=127.0.0.1:{4440 + it}" for it in self.members if it != number]
        command = [os.environ["RS2P_BIN"], "chord", "-q", "--partition=consistency", *options]
        command += [f"--name=m{number}", f"--listen=127.0.0.1:{4440 + number}", *others]
        command += [f"--http={HOST}:{4480 + number}", f"--http-token={self.token}"]
        command += [f"--http-cert={self.cert}", f"--http-key={self.key}"]
        self.members[number] = subprocess.Popen([*self.inside, *command], stdin=subprocess.DEVNULL)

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
    with open(HOME / "leaders", "a") as log:
        return {
            name: subprocess.Popen(
                command,
                stdout=log,
                env=env | {"RS2P_NODE": ",".join(URLS), "PORT": str(PORTS[name])},
            )
            for name, command in commands.items()
        }


def registered(name):
    return set(request(name, "GET", "/services").get("services", []))


def leaders():
    rows = (line.split() for line in (HOME / "leaders").read_text().split("\n")[:-1])
    return sorted((int(row[3]), int(row[2]), row[1]) for row in rows if row[:1] == ["leader"])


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


def main():
    ring = Ring()
    admin = rs2p.attach(URLS, token_file=ring.token, ca=ring.cert)
    persist(lambda: admin.update({f"settings/old{number}": number for number in range(3)}))
    services = start_services(ring)
    workers = until(lambda: len(names := registered("python")) == WORKERS + 1 and names)
    until(lambda: registered("node") == workers)
    visitors = Visitors()
    visitors.await_progress()

    for number in range(3):
        await_leader()
        ring.members[number].kill()
        ring.members[number].wait()
        persist(lambda number=number: admin.set("settings/round", number))
        persist(lambda number=number: admin.pop(f"settings/old{number}", None))
        visitors.await_progress()
        await_leader()
        ring.start(number)
        until(ring.is_whole)
        until(lambda: registered("python") == registered("node") == workers)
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
    assert services["node"].wait() == 0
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
