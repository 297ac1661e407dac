/** Memory accounting for the credentials of an open gRPC call. */
import { expect, onTestFinished, test } from "vitest";
import { startEtcdSite } from "../../etcd/api/etcd-site.ts";
import { eventually } from "../../support/until.ts";

test.for(["token", "authorization"])(
  "a large %s counts against the budget while its call is open",
  async (name) => {
    const etcd = await startEtcdSite();
    onTestFinished(() => etcd.close());
    const { memory } = etcd.site.requests;
    const stream = etcd.session().request({
      ":method": "POST",
      ":path": "/etcdserverpb.KV/Range",
      "content-type": "application/grpc",
      [name]: "t".repeat(10_000),
    });
    await eventually(() => expect(memory.bytes).toBeGreaterThanOrEqual(10_000));
    stream.destroy();
    await eventually(() => expect(memory.bytes).toBe(0));
  },
);
