"""How a ring arises, and what its last members do."""

import asyncio
import os
import time

import pytest
from support import LIMIT, until

import rs2p
from rs2p import aio


def test_a_lone_node_serves_a_consistent_ring_at_once(start):
    ring = start("chord")
    begun = time.monotonic()
    assert ring.increment("invoice") == 1
    # A node that first listened for another ring would take 5 s.
    assert time.monotonic() - begun < 4
    assert ring.status()["chord"]["partition"] == "consistency"
    assert ring.init() is False


@pytest.mark.parametrize("has_stores", [False, True])
@pytest.mark.parametrize("leaver", [0, 1])
def test_one_of_two_members_can_quit(start, has_stores, leaver):
    first = start("chord", name="first", memory=not has_stores)
    members = [first, start("chord", name="second", memory=not has_stores, connect=first.address)]
    until(lambda: all(len(it.status()["chord"]["replicas"]) == 2 for it in members))
    assert members[leaver].increment("invoice") == 1
    members.pop(leaver).close()
    assert members[0].increment("invoice") == 2


def test_a_node_with_an_empty_ring_joins_the_ring_that_it_connects_to(start):
    first, second = start("chord"), start("chord")
    first["colour"] = "green"
    assert second.get("colour") is None
    second.connect(first.address)
    assert second["colour"] == "green"


def test_a_member_that_waits_for_init_says_so(start, caplog):
    first = start("chord", await_init=True)
    until(lambda: any("init" in it for it in caplog.messages))
    second = start("chord", connect=first.address, timeout=1)
    with pytest.raises(rs2p.Timeout, match="init") as caught:
        second["colour"] = "green"
    assert not caught.value.outcome_unknown
    assert second.init() is True
    until(lambda: second.ls() == [])


def test_init_ends_the_wait_of_another_task(home):
    async def main():
        options = {"subnet": os.path.basename(home), "timeout": LIMIT, "client_timeout": LIMIT}
        async with aio.chord(await_init=True, **options) as ring:
            assert await asyncio.gather(ring.increment("invoice"), ring.init()) == [1, True]

    asyncio.run(main())


def test_an_available_ring_needs_no_init(start):
    first = start("chord", partition="availability")
    second = start("chord", connect=first.address)
    second["page"] = "hello"
    assert second.status()["chord"]["partition"] == "availability"
