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


async def follow(client):
    listed = await client.get_prefix(b"web/")
    instances = {item.key.decode() for item in listed}
    print(*sorted(instances))
    start = listed.header.revision + 1
    async for event in await client.watch_prefix(b"web/", start_revision=start):
        if event.kind == aetcd.EventKind.PUT:
            instances.add(event.kv.key.decode())
        else:
            instances.remove(event.kv.key.decode())
        print(*sorted(instances))


async def main(address):
    node = urlsplit(os.environ["QUORATE_ENDPOINTS"].split(",")[0])
    async with aetcd.Client(node.hostname, node.port) as client:
        lease = await client.lease(10)
        await client.put(f"web/{address}".encode(), b"", lease=lease.id)
        await asyncio.gather(renew(lease), follow(client))


asyncio.run(main(sys.argv[1]))
