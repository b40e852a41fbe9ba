"""The asyncio driver."""

import asyncio
import functools
import os
import signal

import pytest
from support import LIMIT

import rs2p
from rs2p import aio


def in_loop(test):
    return functools.wraps(test)(lambda **fixtures: asyncio.run(test(**fixtures)))


def test_both_clients_have_the_same_methods():
    differing = set(dir(rs2p.Dictionary)) ^ set(dir(aio.Dictionary))
    public = {name for name in differing if not name.startswith("_")}
    assert public == {"keys", "values", "items", "contains", "count"}


@in_loop
async def test_more_tasks_than_connections_get_their_own_answers():
    async with aio.sync(name="app", memory=True) as node, aio.attach("app") as attached:
        await asyncio.gather(*(node.set(str(n), n) for n in range(400)))
        assert await asyncio.gather(*(attached.get(str(n)) for n in range(400))) == [*range(400)]
        await node.set("large", bytes(500_000))
        assert await node.get("large") == bytes(500_000)


@in_loop
async def test_a_cancelled_call_leaves_no_answer_and_loses_no_event(frozen):
    async with aio.sync(client_timeout=LIMIT) as node, node.watch("c") as changes:
        await node.update(a=1, b=2)
        with frozen(node):
            for call in (node.get("a"), changes.get()):
                with pytest.raises(asyncio.TimeoutError):
                    await asyncio.wait_for(call, 0.1)
        assert await node.get("b") == 2
        await node.set("c", 3)
        async for change in changes:
            assert change == rs2p.Event("update", "c", 3)
            asyncio.get_running_loop().call_soon(changes.close)


@in_loop
async def test_a_cancelled_holder_releases_and_a_dead_node_loses_the_lock():
    async def hold():
        async with node.lock("job", lease=3600):
            holding.set()
            await asyncio.sleep(LIMIT)

    async with aio.chord() as node:
        holding = asyncio.Event()
        tasks = [asyncio.create_task(hold()) for _ in range(3)]
        await holding.wait()
        for task in tasks:
            task.cancel()
        with pytest.raises(rs2p.LockLost):
            async with node.lock("job", wait=LIMIT) as guard:
                os.kill(node.pid, signal.SIGKILL)
                await guard.lost.wait()
        with pytest.raises(rs2p.Unreachable):
            await node.get("k")


@in_loop
async def test_a_frozen_node_fails_all_queued_calls(frozen):
    async with aio.sync(client_timeout=0.2) as node:
        with frozen(node):
            calls = (node.get("k") for _ in range(100))
            results = await asyncio.gather(*calls, return_exceptions=True)
        assert {type(result) for result in results} == {rs2p.Unresponsive}


@in_loop
async def test_a_mesh_sends_and_replies():
    async with aio.mesh(subnet="aio") as first, aio.mesh(subnet="aio") as second:
        questions, answers = await first.messages(), await second.messages()
        await second.connect(first.address)
        await second.send("ping")
        await first.reply(await questions.get(LIMIT), b"pong")
        assert (await answers.get(LIMIT)).packets == [b"pong"]
