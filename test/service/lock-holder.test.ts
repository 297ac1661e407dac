/** The revision from which a lock is held. */
import { Buffer } from "node:buffer";
import { expect, test } from "vitest";
import { encodeCommand } from "../../src/core/kv/commands/command.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { findHeldSince } from "../../src/service/locks/holder.ts";

test("a lock's held-since revision is the previous holder's release, not the request", () => {
  const store = new KvStore();
  const apply = (command) => store.apply(encodeCommand(command), 0).revision;
  const write = { conditions: [], returnPrevious: false };
  const put = (key: string) => apply({ ...write, type: "put", key, value: Buffer.of() });
  const since = (key: string) => findHeldSince(store, "locks/l/", store.get(key)).revision;
  const first = put("locks/l/a");
  put("locks/l/b");
  for (let renewal = 0; renewal < 5; renewal++) put("locks/l/a");
  expect(since("locks/l/a")).toBe(first);
  const released = apply({ ...write, type: "delete", key: "locks/l/a" });
  for (let renewal = 0; renewal < 9; renewal++) put("locks/l/b");
  expect(since("locks/l/b")).toBe(released);
  apply({ type: "compact", revision: released - 1 });
  expect(since("locks/l/b")).toBe(released);
  apply({ type: "compact", revision: released + 1 });
  expect(since("locks/l/b")).toBeNull();
});
