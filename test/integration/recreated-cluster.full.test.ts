/** A cluster is wiped and created again at the same addresses. */
import { expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { call, get, put } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";

test("a cluster that is wiped and recreated gets a new id, and resets old watches", async () => {
  const cluster = await Cluster.start({ size: 2 });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const n1 = cluster.member("n1");
  const idAt = async ({ url }: { url: string }) =>
    (await call(`${url}/v1/cluster`)).body["cluster_id"];
  const client = new QuorateClient({ endpoints: [n1.url] });
  onTestFinished(() => client.close());
  const before = await idAt(n1);
  const events = client.watch({ prefix: "" });
  await events.next();
  await put(n1, "old", "v");
  const nextChange = async () => {
    for (;;) {
      const { value } = await events.next();
      if (value.type !== "progress") return value;
    }
  };
  expect(await nextChange()).toMatchObject({ type: "put", key: "old" });

  const listed = client.watch({ prefix: "", initial: true });
  expect((await listed.next()).value).toMatchObject({ type: "put", key: "old" });
  expect((await listed.next()).value).toMatchObject({ type: "synced" });

  // A watch connects or reconnects only when its next event is requested.
  await Promise.all(cluster.members.map((member) => member.kill()));
  for (const member of cluster.members) member.wipe();
  for (const member of cluster.members) member.start();
  await cluster.ready();
  for (const key of ["a", "b", "c"]) await put(n1, key, "v");
  expect(await nextChange()).toMatchObject({ type: "reset" });
  expect(await nextChange()).toMatchObject({ type: "put", key: "a" });
  expect((await listed.next()).value).toMatchObject({ type: "reset" });
  await Promise.all([events.return?.(), listed.return?.()]);

  const n3 = await cluster.createJoiner("n3");
  n3.start();
  await cluster.ready();
  expect(await get(n3, "c")).toBe("v");
  const ids = new Set(await Promise.all(cluster.members.map(idAt)));
  expect(ids.size).toBe(1);
  expect(ids).not.toContain(before);
});
