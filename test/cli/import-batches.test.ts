/** The batching of changes in `quorate import etcd`. */
import { expect, test, vi } from "vitest";
import { Batches } from "../../src/cli/etcd-import/batches.ts";

test("a key that is changed twice in a revision is sent once, with its last change", async () => {
  const target = { import: vi.fn() };
  const batches = new Batches(target, { describe: () => [] });
  const known = { key: "a", modRevision: 5, createRevision: 5, version: 1, lease: 0 };
  for (const value of [null, Buffer.from("v")]) await batches.add({ ...known, value });
  await batches.endRevision();
  await batches.flush();
  const changes = [{ key: btoa("a"), value: btoa("v") }];
  expect(target.import.mock.calls).toMatchObject([[{ revisions: [{ revision: 5, changes }] }]]);
});
