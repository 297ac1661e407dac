/** How etcd's Lease service shows a lease of the HTTP API, whose TTL can have fractions. */
import { expect, onTestFinished, test } from "vitest";
import { Lease } from "../../../src/etcd/proto/etcd_pb.ts";
import { within } from "../../service/lab.ts";
import { startEtcdSite } from "./etcd-site.ts";
import { overGrpc } from "./fields/transports.ts";

test.each([500, 1_900])(
  "a lease of %i ms has a TTL of 1, as 0 means that it ended",
  async (ttlMs) => {
    const site = await startEtcdSite();
    const { service, lab, url } = site;
    onTestFinished(() => site.close());
    lab.stopClock();
    await service.write({ type: "grant", id: 7, ttlMs }, within());
    const call = { url, requests: [{ ID: 7 }] };
    const [renewed] = await overGrpc({ ...call, method: Lease.method.leaseKeepAlive });
    const [found] = await overGrpc({ ...call, method: Lease.method.leaseTimeToLive });
    expect([renewed.TTL, found.grantedTTL]).toEqual(["1", "1"]);
  },
);
