"""Signal handlers, Ctrl-C, a blocked interpreter, and holders that share a lock object."""

import asyncio
import ctypes
import gc
import itertools
import sys
from contextlib import ExitStack, contextmanager, suppress
from functools import partial

import pytest
from support import LIMIT, certificate, next_of, until

import rs2p
import rs2p.aio

#: The places within `handler_at` itself, before its block.
PRELUDE = 2


@pytest.fixture
def ring(start, token, home, stack):
    cert, key = certificate(home, "IP:127.0.0.1")
    node = start("chord", http="127.0.0.1:0", http_token=token, http_cert=cert, http_key=key)
    node["colour"] = "green"
    urls = [node.status()["http"]]
    yield stack.enter_context(rs2p.attach(urls, token_file=token, ca=cert, client_timeout=LIMIT))
    gc.enable()  # The interruption can hit `handler_at` itself.


@contextmanager
def handler_at(place, handler):
    """Python runs a handler when a function begins, or one in C returns."""
    places = itertools.count()
    gc.disable()  # A finalizer would shift the places.
    sys.setprofile(
        lambda _, event, __: event in ("call", "c_return") and next(places) == place and handler()
    )
    try:
        yield
    finally:
        sys.setprofile(None)
        gc.enable()


def interrupt() -> None:
    raise KeyboardInterrupt


def test_a_handler_can_call_the_client_at_any_point(ring):
    changes, seen = ring.watch("w/"), []

    def handler():
        with ring.lock("job"):
            ring["w/handler"] = 1
        seen.append(ring["colour"])

    for place in range(120):
        with handler_at(place, handler):
            assert ring["colour"] == "green"
            changes.get(0)
    assert len(seen) > 50 and set(seen) == {"green"}


@pytest.mark.parametrize("has_watch", [False, True])
def test_an_interruption_at_any_point_ends_only_its_call(ring, has_watch):
    changes, guard = has_watch and ring.watch("w/"), ring.lock("job", lease=3600).acquire()

    for place in range(150):
        with suppress(KeyboardInterrupt), handler_at(place, interrupt):
            ring["count"] = place
        sys.setprofile(None)
        assert ring["colour"] == "green"
    ring["w/a"] = 1
    assert guard.held and (not has_watch or next_of(changes, "update").key == "w/a")


@pytest.mark.parametrize("way", ["block", "lock", "guard", "key"])
def test_a_release_that_is_interrupted_at_any_point_frees_the_key(ring, way):
    lock = ring.lock("job", lease=3600, wait=LIMIT)
    # At place 0, the release has not begun.
    for place in range(1, 60):
        if way == "key":
            release = ring.register("me", 1, expire=3600).close
        elif way == "block":
            lock.__enter__()
            release = partial(lock.__exit__, None)
        else:
            guard = lock.acquire()
            release = lock.release if way == "lock" else guard.release
        with suppress(KeyboardInterrupt), handler_at(place + PRELUDE, interrupt):
            release()
        sys.setprofile(None)
        until(lambda: "me" not in ring)
    lock.acquire()


def test_an_interrupted_acquisition_leaves_no_hold(ring):
    lock = ring.lock("job", lease=3600, wait=LIMIT)
    lock.acquire().release()
    for place in range(170):
        guard = None
        with suppress(KeyboardInterrupt), handler_at(place, interrupt):
            guard = lock.acquire()
        sys.setprofile(None)
        (guard or lock.acquire()).release()


def test_a_block_whose_exit_never_runs_ends_with_the_next_renewal(start):
    node = start("chord")
    with ExitStack() as stack:
        other = stack.enter_context(node.lock("other", lease=3600))
        lock = node.lock("job", lease=3600, wait=LIMIT)
        for manager in (lock, node.register("me", 1, expire=3600)):
            with pytest.raises(KeyboardInterrupt), manager as holder:
                sys.setprofile(lambda _, event, __: event == "call" and interrupt())
            for it in (other, holder):
                it._renew_now()
        until(lambda: "me" not in node)
        node.lock("job", wait=LIMIT).acquire().release()
        assert lock.acquire().held and other.held


def test_a_function_that_holds_the_interpreter_past_the_lease_loses_the_lock(start):
    ring = start("chord")
    with pytest.raises(rs2p.LockLost), ring.lock("job", lease=3) as guard:
        ctypes.PyDLL(None).sleep(3)
        assert not guard.held


def test_a_release_leaves_the_hold_of_another_task(start):
    async def main():
        async with rs2p.aio.attach("n") as ring:
            lock = ring.lock("job", lease=3600)
            first = await asyncio.create_task(lock.acquire())
            await ring.command("lock_release", "job", str(first.token))
            second = await asyncio.create_task(lock.acquire())
            with suppress(rs2p.LockLost):
                await lock.release()
            assert second.held and not first.held
            await second.release()
            async with lock as third:
                await third.release()
                fourth = await asyncio.create_task(lock.acquire())
            assert (await ring.command("lock_holder", "job"))["token"] == str(fourth.token)
            await ring.set("a", 1)
            assert [item async for item in ring.scan()] == [("a", 1)]

    with start("chord", name="n", memory=True):
        asyncio.run(main())


def test_a_lease_of_over_a_day_is_refused_and_the_log_has_no_raw_keys(start, caplog):
    node = start()
    with pytest.raises(rs2p.Usage, match="one day"):
        start("chord").lock("job", lease=86_401).acquire()
    with pytest.raises(rs2p.Usage, match="1day"):
        node.set("a", 1, lease=86_401)
    registration = node.register("two\nlines", 1, expire=2)
    node["two\nlines"] = 2
    assert registration.lost.wait(LIMIT)
    assert "two\\nlines" in caplog.text
