"""Compares the CPU time of 100-byte reads with that of redis-py and Redis, on Linux.

    pip install rs2p-*.whl redis
    python benchmark.py [PATH OF redis-server]

Both use a Unix socket. The cases are one read after another, and 100 concurrent reads in asyncio.
A figure counts client and server, and is the median of alternating rounds. Use a release build.
"""

from __future__ import annotations

import asyncio
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import redis
import redis.asyncio

import rs2p
import rs2p.aio

ROUNDS, READS, CONCURRENT = 7, 5000, 100
VALUE = os.urandom(100)


def cpu_ns(pid: int) -> int:
    threads = Path(f"/proc/{pid}/task").glob("*/schedstat")
    return sum(int(file.read_text().split()[0]) for file in threads)


async def read_in_turn(client: Any) -> None:
    for _ in range(READS):
        assert client.get("key") == VALUE


async def read_concurrently(client: Any) -> None:
    for _ in range(READS // CONCURRENT):
        values = await asyncio.gather(*(client.get("key") for _ in range(CONCURRENT)))
        assert values == [VALUE] * CONCURRENT


async def measure(case: Callable[[Any], Awaitable[None]], client: Any, pid: int) -> list[float]:
    server, own = cpu_ns(pid), time.process_time_ns()
    await case(client)
    own, server = time.process_time_ns() - own, cpu_ns(pid) - server
    return [spent / READS / 1000 for spent in (own + server, own, server)]


def start_redis(stack: AsyncExitStack, path: str) -> int:
    program = sys.argv[1] if sys.argv[1:] else "redis-server"
    command = [program, "--port", "0", "--unixsocket", path, "--save", ""]
    command += ["--dir", os.path.dirname(path)]
    server = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL))
    stack.callback(server.terminate)
    for _ in range(300):
        if os.path.exists(path):
            return server.pid
        time.sleep(0.1)
    sys.exit("Redis has not started")


async def main() -> None:
    async with AsyncExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory())
        os.environ.update(XDG_DATA_HOME=home, XDG_RUNTIME_DIR=home)
        pid = start_redis(stack, path := f"{home}/redis.sock")
        concurrent = await stack.enter_async_context(redis.asyncio.Redis(unix_socket_path=path))
        blocking = redis.Redis(unix_socket_path=path)
        subjects = {f"redis-py {redis.__version__}": ((blocking, concurrent), pid)}
        for start in (rs2p.sync, rs2p.chord):
            node = stack.enter_context(start(name=start.__name__, memory=True))
            attached = await stack.enter_async_context(rs2p.aio.attach(start.__name__))
            subjects[f"rs2p.{start.__name__}"] = (node, attached), node.pid
        for (client, _), _ in subjects.values():
            client.set("key", VALUE)
        for index, case in enumerate((read_in_turn, read_concurrently)):
            print(f"{case.__name__}, in us per read:")
            rounds = [
                [await measure(case, clients[index], pid) for clients, pid in subjects.values()]
                for _ in range(ROUNDS)
            ]
            for name, results in zip(subjects, zip(*rounds)):
                total, client, server = statistics.median_low(results)
                print(f"  {name:16} {total:4.0f}: client {client:.0f}, server {server:.0f}")


if __name__ == "__main__":
    asyncio.run(main())
