"""Compares the CPU time of a 100-byte read with that of redis-py and Redis, on Linux.

    pip install rs2p-*.whl redis
    python benchmark.py [PATH OF redis-server]

Both use a Unix socket. A figure counts client and server, and is the median of alternating rounds.
"""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import redis

import rs2p

ROUNDS, READS = 7, 5000
VALUE = os.urandom(100)


def cpu_ns(pid):
    threads = Path(f"/proc/{pid}/task").glob("*/schedstat")
    return sum(int(file.read_text().split()[0]) for file in threads)


def measure(client, pid):
    server, own = cpu_ns(pid), time.process_time_ns()
    for _ in range(READS):
        assert client.get("key") == VALUE
    own, server = time.process_time_ns() - own, cpu_ns(pid) - server
    return [spent / READS / 1000 for spent in (own + server, own, server)]


def start_redis(stack, home):
    path = f"{home}/redis.sock"
    program = sys.argv[1] if sys.argv[1:] else "redis-server"
    command = [program, "--port", "0", "--unixsocket", path, "--save", "", "--dir", home]
    server = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL))
    stack.callback(server.terminate)
    for _ in range(300):
        if os.path.exists(path):
            return redis.Redis(unix_socket_path=path), server.pid
        time.sleep(0.1)
    sys.exit("Redis has not started")


def main():
    with ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory())
        os.environ.update(XDG_DATA_HOME=home, XDG_RUNTIME_DIR=home)
        subjects = {f"redis-py {redis.__version__}": start_redis(stack, home)}
        for start in (rs2p.sync, rs2p.chord):
            node = stack.enter_context(start())
            subjects[f"rs2p.{start.__name__}"] = node, node.pid
        for client, _ in subjects.values():
            client.set("key", VALUE)
        rounds = [[measure(*subject) for subject in subjects.values()] for _ in range(ROUNDS)]
        for name, results in zip(subjects, zip(*rounds)):
            total, client, server = statistics.median_low(results)
            print(f"{name:16} {total:4.0f} us per read: client {client:.0f}, server {server:.0f}")


if __name__ == "__main__":
    main()
