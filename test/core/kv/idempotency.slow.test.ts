/** The response cache for idempotency keys: its contents and its limits. */
import { describe, expect, test } from "vitest";
import { byteString, ByteWriter } from "../../../src/lib/bytes.ts";
import { applyCommand } from "../../../src/core/kv/commands/apply.ts";
import {
  type Command,
  IDEMPOTENCY_KEY_MAX,
  type PlainCommand,
} from "../../../src/core/kv/commands/command.ts";
import { Users } from "../../../src/core/kv/auth/users.ts";
import { Keyspace } from "../../../src/core/kv/mvcc/keyspace.ts";
import { Leases } from "../../../src/core/kv/leases.ts";
import { TXN_LENGTH_MAX } from "../../../src/core/kv/commands/operation.ts";
import { RESPONSE_BYTES_MAX, withoutValues } from "../../../src/core/kv/idempotency.ts";
import { FORMAT } from "../../../src/core/kv/format.ts";
import { NO_PREFIX_QUOTAS } from "../../../src/core/kv/prefix-quotas.ts";
import { NO_QUOTA } from "../../../src/core/kv/state.ts";
import { rulesOfFormat } from "../../../src/core/kv/rules.ts";
import {
  TABLE_BYTES_MAX,
  RESPONSE_MIN_MS,
  IdempotencyTable,
  TABLE_BYTES_SOFT,
  TABLE_SIZE_SOFT,
  RESPONSE_TTL_MS,
} from "../../../src/core/kv/idempotency.ts";
import { encodeResult, type KvResult } from "../../../src/core/kv/commands/result.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import type { Metadata } from "../../../src/core/kv/mvcc/version.ts";
import { apply, chunksOf, key, put, restored, sums } from "./fixtures.ts";

const RULES = rulesOfFormat(FORMAT);

const NUMBER_MAX = Number.MAX_SAFE_INTEGER;
const LARGE: Metadata = {
  version: NUMBER_MAX,
  createRevision: NUMBER_MAX,
  modRevision: NUMBER_MAX,
  lease: NUMBER_MAX,
};

/** The result with the largest possible encoding. */
const LARGEST: KvResult = {
  ok: true,
  revision: NUMBER_MAX,
  current: LARGE,
  previous: null,
  deleted: NUMBER_MAX,
  txn: {
    succeeded: true,
    results: Array.from({ length: TXN_LENGTH_MAX }, () => {
      return { type: "increment", value: -NUMBER_MAX, current: LARGE };
    }),
  },
};

function encodedOutcome(result: KvResult): string {
  const out = new ByteWriter();
  encodeResult(out, withoutValues(result));
  return byteString(out.finish());
}

function sizeOfOutcome(result: KvResult): number {
  return encodedOutcome(result).length;
}

/** An empty state, with a function that applies commands to it. */
function stateOf() {
  const state = {
    keyspace: new Keyspace(),
    leases: new Leases(),
    responses: new IdempotencyTable(),
    users: new Users(),
    quota: NO_QUOTA,
    format: FORMAT,
    clusterIds: null,
    alarms: [],
    prefixQuotas: NO_PREFIX_QUOTAS,
  };
  const ask = (command: Command, time: number) => applyCommand(state, command, time);
  return { ...state, ask };
}

describe("idempotency keys", () => {
  const once = (name: string, command: PlainCommand): Command => {
    return { type: "once", key: name, command };
  };
  const putOnce = (name: string) => once(name, put("k", name) as PlainCommand);

  test("the oldest cached response is evicted at the count limit, also after a restore", () => {
    const store = new KvStore();
    for (let i = 0; i < TABLE_SIZE_SOFT; i++) apply(store, once(`i${i}`, { type: "clock" }));
    const other = restored(chunksOf(store));
    for (const each of [store, other]) {
      expect(apply(each, once("i0", { type: "clock" })).isReplay).toBe(true);
      apply(each, putOnce("one-more"));
      expect(apply(each, putOnce("i0")).ok).toBe(true); // Evicted, so there is no conflict.
      expect(apply(each, putOnce("i2"))).toMatchObject({ code: "IDEMPOTENCY_CONFLICT" });
    }
    expect(sums(chunksOf(other))).toEqual(sums(chunksOf(store)));
  });

  const nameOf = (at: number) => String(at).padStart(IDEMPOTENCY_KEY_MAX, "i");

  /** Fills the table with maximum-size responses, and returns how many fit. */
  function fill(
    responses: IdempotencyTable,
    { from, time }: { from: number; time: number },
  ): number {
    const result = encodedOutcome(LARGEST);
    const most = Math.ceil(TABLE_BYTES_MAX / (IDEMPOTENCY_KEY_MAX + result.length));
    let count = 0;
    for (; count <= most && responses.makeRoom(time, RULES); count++) {
      responses.load({ label: nameOf(from + count), fingerprint: 1, time, result });
    }
    expect(count).toBeLessThanOrEqual(most);
    return count;
  }

  test("at the byte limit, responses are evicted in batches after the minimum retention", () => {
    const responses = new IdempotencyTable();
    const first = fill(responses, { from: 0, time: 1 });
    expect(first).toBeGreaterThan(39_000); // The guaranteed capacity for any results.
    expect(responses.makeRoom(1 + RESPONSE_MIN_MS, RULES)).toBe(false);
    expect(responses.size).toBe(first);
    const time = 2 + RESPONSE_MIN_MS;
    expect(fill(responses, { from: first, time })).toBe(first);
    const has = (at: number) => responses.has(nameOf(at));
    expect([has(first - 1), has(first), has(2 * first - 1)]).toEqual([false, true, true]);
    // Unexpired responses stay once the table is below the soft limit.
    for (let calls = 0; calls < first; calls++)
      responses.makeRoom(time + RESPONSE_MIN_MS + 1, RULES);
    const rest = responses.size;
    expect(rest).toBeLessThan(TABLE_BYTES_SOFT / sizeOfOutcome(LARGEST));
    expect(rest).toBeGreaterThan(first / 3);
    expect(responses.makeRoom(time + RESPONSE_TTL_MS + 1, RULES)).toBe(true);
    expect(rest - responses.size).toBeGreaterThan(1);
    expect(rest - responses.size).toBeLessThanOrEqual(100);
  });

  test("a retry within a minute gets the cached response, even above the soft limit", () => {
    const { ask, responses } = stateOf();
    const increment = { type: "increment", key: key("n"), by: 1, initial: 0 } as const;
    const count = { type: "txn", compares: [], success: [increment], failure: [] } as const;
    const done = { ok: true, txn: { results: [{ value: 1 }] } };
    expect(ask(once("mine", count), 1)).toMatchObject(done);
    const [time, result] = [1 + RESPONSE_MIN_MS, encodedOutcome(LARGEST).slice(0, 20)];
    for (let i = 0; i < TABLE_SIZE_SOFT; i++) {
      responses.load({ label: nameOf(i), fingerprint: 1, time, result });
    }
    for (let i = 0; i < 10; i++) expect(ask(putOnce(`other-${i}`), time).ok).toBe(true);
    expect(ask(once("mine", count), time)).toMatchObject({ ...done, isReplay: true });
    // After the minimum retention, the response can be evicted.
    ask(putOnce("one-more"), time + 1);
    expect(ask(once("mine", count), time + 1)).toMatchObject({ txn: { results: [{ value: 2 }] } });
  });

  test("a command is refused while the response cache is full, and succeeds later", () => {
    const { ask, keyspace, responses } = stateOf();
    fill(responses, { from: 0, time: 1 });
    const refused = { ok: false, code: "TOO_MANY_REPLIES", revision: 1 };
    expect(ask(putOnce("mine"), 1)).toMatchObject(refused);
    expect(ask(putOnce("mine"), 1 + RESPONSE_MIN_MS)).toMatchObject(refused);
    expect(keyspace.liveKeys).toBe(0);
    // Cached keys and commands without an idempotency key are unaffected.
    expect(ask(putOnce(nameOf(0)), 1)).toMatchObject({ code: "IDEMPOTENCY_CONFLICT" });
    expect(ask(put("k", "plain"), 1)).toMatchObject({ ok: true, revision: 2 });
    const done = ask(putOnce("mine"), 2 + RESPONSE_MIN_MS);
    expect(done).toMatchObject({ ok: true, revision: 3 });
    expect(done.isReplay).toBeUndefined();
    expect(ask(putOnce("mine"), 2 + RESPONSE_MIN_MS)).toMatchObject({
      revision: 3,
      isReplay: true,
    });
  });

  test("the largest result fits in RESPONSE_BYTES_MAX", () => {
    expect(sizeOfOutcome(LARGEST)).toBeLessThanOrEqual(RESPONSE_BYTES_MAX);
    expect(sizeOfOutcome(LARGEST)).toBeGreaterThan(RESPONSE_BYTES_MAX / 2);
  });

  test("the response cache omits values that were read, so large reads evict no responses", () => {
    const store = new KvStore();
    const large = put("large", "v".repeat(1_000_000)) as PlainCommand;
    const all = { type: "get", key: key(""), end: null, limit: 0 } as const;
    const get = { ...all, keysOnly: false, countOnly: false };
    const remove = { type: "delete", key: key("large") } as const;
    const success = [get, { ...remove, returnPrevious: true }];
    const read = { type: "txn", compares: [], success, failure: [] } as const;
    apply(store, large);
    apply(store, once("first", { type: "clock" }));
    for (let at = 0; at < 2 * (TABLE_BYTES_SOFT / 1_000_000); at++) {
      expect(apply(store, once(`i${at}`, large))).toMatchObject({ previous: { version: at + 1 } });
    }
    apply(store, once("read", read));
    const chunks = chunksOf(store);
    for (const each of [store, restored(chunks)]) {
      expect(apply(each, once("first", { type: "clock" })).isReplay).toBe(true);
      const again = apply(each, once("i0", large));
      expect(again).toMatchObject({ isReplay: true, current: { version: 2 }, previous: null });
      const results = [
        { type: "get", items: [], count: 1, more: true },
        { type: "delete", deleted: 1, previous: [] },
      ];
      expect(apply(each, once("read", read))).toMatchObject({ isReplay: true, txn: { results } });
    }
    // The snapshot's chunks stay small.
    expect(Math.max(...chunks.map(({ length }) => length))).toBeLessThan(256 * 1024);
  });
});
