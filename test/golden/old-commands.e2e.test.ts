/**
 * In a mixed cluster, a version 0.1 node must read every command and reach the same state as the
 * others. A different digest would quarantine it (docs/STORAGE.md).
 */
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, expect, test } from "vitest";
import {
  type Command,
  encodeCommand,
  type PlainCommand,
} from "../../src/core/kv/commands/command.ts";
import { EXISTS } from "../../src/core/kv/commands/compare.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { commandOf, someLeases, someName, someValueChoice } from "../core/kv/commands.ts";
import { chunksOf, key, sums } from "../core/kv/fixtures.ts";
import { unpackOldVersion } from "./old-version.ts";

const old = unpackOldVersion();
afterAll(() => old.remove());

/** A result of version 0.1, which had other names for two of its fields. */
interface OldResult {
  readonly leases?: readonly ({ readonly isOwn: boolean } | null)[];
  readonly replayed?: true;
}
interface OldStore extends Pick<KvStore, "digest" | "freeze" | "restorer"> {
  apply(bytes: Uint8Array, time: number): OldResult;
}
const { KvStore: OldStore } = (await import(join(old.folder, "kv", "store.js"))) as {
  readonly KvStore: new () => OldStore;
};

function withNewNames({ leases, replayed, ...result }: OldResult): unknown {
  const renamed = leases?.map((lease) => {
    if (lease === null) return null;
    const { isOwn, ...others } = lease;
    return { ...others, isTtlLease: isOwn };
  });
  return { ...result, leases: renamed, isReplay: replayed };
}

const change = { key: someName.map(key), returnPrevious: fc.boolean() };
const others: fc.Arbitrary<PlainCommand> = fc.oneof(
  fc.record({
    type: fc.constant("put" as const),
    value: someValueChoice,
    lease: fc.oneof(...someLeases),
    conditions: fc.constantFrom([], [EXISTS]),
    ...change,
  }),
  fc.record({ type: fc.constant("delete" as const), conditions: fc.constant([]), ...change }),
  fc.record({ type: fc.constant("compact" as const), revision: fc.nat({ max: 40 }) }),
);
const quota = fc.record({
  type: fc.constant("quota" as const),
  bytes: fc.constantFrom(2_000, 2 ** 40),
  isDiskLow: fc.boolean(),
});
const command = fc.oneof(
  { weight: 20, arbitrary: commandOf(others) },
  { weight: 1, arbitrary: quota },
);
const steps = fc.array(fc.tuple(command, fc.nat({ max: 9 })), {
  maxLength: 60,
  size: "max",
});

test("version 0.1 applies format 1 commands identically, and rejects newer formats", async () => {
  let [same, refused] = [0, 0];
  await fc.assert(
    fc.property(steps, (given) => {
      const [now, before] = [new KvStore(), new OldStore()];
      let time = 0;
      for (const [each, waitMs] of given) {
        time += waitMs;
        const bytes = encodeCommand(each);
        if (bytes[0] === 1) {
          expect(now.apply(bytes, time)).toEqual(withNewNames(before.apply(bytes, time)));
          expect(now.digest).toBe(before.digest);
          same++;
        } else {
          expect(() => new OldStore().apply(bytes, time)).toThrow("of a newer version of Quorate");
          refused++;
        }
      }
      const chunks = chunksOf(before);
      expect(sums(chunksOf(now))).toEqual(sums(chunks));
    }),
    { numRuns: 200 },
  );
  expect(Math.min(same, refused)).toBeGreaterThan(1_000);
});

test("version 0.1 rejects a snapshot taken after the command format was raised", () => {
  const store = new KvStore();
  const raise: Command = { type: "format", format: 2 };
  store.apply(encodeCommand(raise), 1);
  const restorer = new OldStore().restorer();
  const [header = new Uint8Array()] = chunksOf(store);
  expect(() => restorer.feed(header)).toThrow("a state of format 6 is of a newer version");
});
