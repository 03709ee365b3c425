"""Uses aetcd, a gRPC client, on the node at host:port."""

import asyncio
import sys

import aetcd


async def main(host, port):
    async with aetcd.Client(host, int(port)) as c:
        events = aiter(await c.watch_prefix(b"aetcd/"))
        await c.put(b"aetcd/a", b"1")
        assert await c.replace(b"aetcd/a", b"1", b"2")
        assert not await c.replace(b"aetcd/a", b"1", b"3")
        item = await c.get(b"aetcd/a")
        assert (item.value, item.version) == (b"2", 2), item

        lease = await c.lease(600)
        await c.put(b"aetcd/b", b"leased", lease=lease)
        assert (await lease.refresh()).TTL == 600
        assert list(await lease.keys()) == [b"aetcd/b"]
        items = await c.get_prefix(b"aetcd/", sort_order="descend")
        assert [i.key for i in items] == [b"aetcd/b", b"aetcd/a"], items
        await lease.revoke()
        assert (await c.delete_prefix(b"aetcd/")).deleted == 1

        for want in [b"1", b"2", b"leased", b"", b""]:
            event = await anext(events)
            assert (event.kind, event.kv.value) == ("PUT" if want else "DELETE", want), event

        async with c.lock(b"lock") as lock:
            assert await lock.is_acquired()
        names = sorted([m.name async for m in c.members()])
        assert names == ["n1", "n2", "n3"], names
        assert (await c.status()).version.startswith("3.")


asyncio.run(asyncio.wait_for(main(*sys.argv[1].split(":")), 120))
