"""Runs the steps of the cases in `test_suite.py`."""

import json
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import rs2p

ring, watches, locks, keys = None, {}, [], {}


def attach(node, timeout, lazy):
    global ring
    ring = rs2p.attach(
        node.split(",") if "://" in node else node, client_timeout=timeout, lazy=lazy
    )


def delete(key):
    with suppress(KeyError):
        del ring[key]
        return True
    return False


def next_event(prefix):
    event = next(watches[prefix])
    return [event.key, event.value] if event.key else event.kind


def lock(key, lease, wait):
    with suppress(rs2p.Conflict):
        locks.append(ring.lock(key, lease=lease, wait=wait).acquire())
        return len(locks) - 1


def cancel(step: str, key: str, delay: float) -> None:
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    holder = None
    with suppress(KeyboardInterrupt):
        signal.setitimer(signal.ITIMER_REAL, delay + 1e-4)
        if step == "lock":
            holder = ring.lock(key, lease=3600).acquire()
        else:
            holder = ring.register(key, 1, expire=3600)
        signal.setitimer(signal.ITIMER_REAL, 0)
    if holder:
        holder.release() if step == "lock" else holder.close()


STEPS = {
    "cancel": cancel,
    "attach": attach,
    "has": lambda key: key in ring,
    "fill": lambda key, size: ring.set(key, bytes(size)),
    "copy": lambda source, target: ring.set(target, ring[source]),
    "get_many": lambda names: list(map(ring.get_many(names).get, names)),
    "delete": delete,
    "pop": lambda key: ring.pop(key, None),
    "len": lambda: len(ring),
    "count": lambda key, times: list(ThreadPoolExecutor().map(ring.increment, [key] * times)),
    "keys": lambda prefix: ring.ls(prefix),
    "sizes": lambda prefix: [len(value) for _, value in ring.scan(prefix)],
    "watch": lambda it, current: watches.update(
        {it: ring.watch(it, current=current, reconnect=True)}
    ),
    "next": next_event,
    "lock": lock,
    "held": lambda index: locks[index].held,
    "release": lambda index: locks[index].release(),
    "register": lambda key, value, time: keys.update({key: ring.register(key, value, expire=time)}),
    "registered": lambda key: not keys[key].lost.is_set(),
    "unregister": lambda key: keys[key].close(),
}

for line in sys.stdin:
    name, *arguments = json.loads(line)
    try:
        answer = {"result": (STEPS.get(name) or getattr(ring, name))(*arguments)}
    except rs2p.Error as error:
        answer = {
            "kind": error.kind,
            "unknown": error.outcome_unknown,
            "text": str(error),
        }
    print(json.dumps(answer), flush=True)
