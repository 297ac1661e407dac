"""Registers an instance of a service, and prints the instances as they change."""
import asyncio
import os
import sys
from urllib.parse import urlsplit

import aetcd


async def renew(lease):
    while (await lease.refresh()).TTL > 0:
        await asyncio.sleep(1)
    sys.exit("the lease has expired")


async def show(client):
    listed = await client.get_prefix(b"web/")
    print(*sorted(item.key.decode() for item in listed))
    return listed.header.revision


async def follow(client):
    shown = await show(client)
    async for event in await client.watch_prefix(b"web/", start_revision=shown + 1):
        # An event may be only part of a transaction, so list again.
        if event.kv.mod_revision > shown:
            shown = await show(client)


async def main(address):
    node = urlsplit(os.environ["QUORATE_ENDPOINTS"].split(",")[0])
    async with aetcd.Client(node.hostname, node.port) as client:
        lease = await client.lease(10)
        await client.put(f"web/{address}".encode(), b"", lease=lease.id)
        await asyncio.gather(renew(lease), follow(client))


asyncio.run(main(sys.argv[1]))
