/** Tests that each workload's checks accept valid histories and detect each violation. */
import { Agent } from "undici";
import { describe, expect, test } from "vitest";
import { Prng } from "../../support/prng.ts";
import type { Change } from "../../core/watch/validate.ts";
import { outcomeOf, outcomeOfError } from "./http-client.ts";
import { type Bank, bankProblems, type BankRead, type Transfer } from "./bank-checks.ts";
import { type Increment, counterProblems } from "./counter-checks.ts";
import { UnexpectedResponse } from "./key-request.ts";
import { type LeaseRecord, leaseProblems } from "./lease-checks.ts";
import { lockProblems, type LockObservations } from "./lock-checks.ts";
import { end, put } from "./fixtures.ts";
import { createClients, ClientPool } from "./workload.ts";
import { missingOperations } from "./workloads.ts";

describe("response classification", () => {
  const body = (outcome: string) => JSON.stringify({ code: "NO_LEADER", outcome });

  test("maps the status and body to an outcome", () => {
    expect(outcomeOf(201, "{}", true)).toEqual({ outcome: "ok", body: {}, isReplayed: true });
    expect(outcomeOf(503, body("not_applied"), false)).toMatchObject({ outcome: "failed" });
    expect(outcomeOf(504, body("unknown"), false)).toMatchObject({ outcome: "unknown" });
    expect(outcomeOf(409, body("not_applied"), false)).toMatchObject({ outcome: "refused" });
  });

  test.each([
    [500, body("unknown")],
    [400, body("not_applied")],
    [409, body("unknown")],
    [200, "no JSON"],
    [503, "{}"],
  ])("rejects a response that violates the API: %s %s", (status, text) => {
    expect(() => outcomeOf(status, text, false)).toThrow(UnexpectedResponse);
  });

  test("treats a network error as an unknown outcome, unless the connection was refused", () => {
    expect(outcomeOfError({ code: "ECONNREFUSED" }).outcome).toBe("failed");
    expect(outcomeOfError({ code: "ECONNRESET" }).outcome).toBe("unknown");
    expect(outcomeOfError({ name: "TimeoutError" }).outcome).toBe("unknown");
  });
});

test("a client that throws is reported, and the other clients continue", async () => {
  let steps = 0;
  const context = { urls: ["http://127.0.0.1:1"], agent: new Agent(), random: new Prng("crew") };
  const pool = new ClientPool(createClients(context, 2), async (_client, at) => {
    if (at === 0) throw new Error("no such thing");
    steps += 1;
    await new Promise(setImmediate);
  });
  await new Promise(setImmediate);
  await pool.stop();
  expect(pool.problems).toEqual([expect.stringContaining("no such thing")]);
  expect(steps).toBeGreaterThan(1);
});

test("a chaos run fails if a required kind of operation never happened", () => {
  const operationCounts = [
    { name: "transfers", count: 0, isRequired: true },
    { name: "audits", count: 1, isRequired: true },
    { name: "expiries", count: 0, isRequired: false },
  ];
  expect(missingOperations(operationCounts)).toEqual(["no transfers"]);
});

describe("the check of the bank transfer workload", () => {
  const bank: Bank = { prefix: "b/", accounts: 2, total: 10 };
  const account = (balance: number, by: string) => JSON.stringify({ balance, by });
  const opened = [put("b/0", account(5, "open"), 2), put("b/1", account(5, "open"), 2)];
  const moved = [put("b/0", account(3, "t1"), 4), put("b/1", account(7, "t1"), 4)];
  const history = [...opened, put("elsewhere", "x", 3), ...moved];
  const reading = (revision: number, balances: readonly string[], call = 0): BankRead => ({
    how: "list",
    revision,
    isHistorical: false,
    values: new Map(balances.map((value, at) => [`b/${at}`, value])),
    call,
    end: call + 1,
  });
  const before = reading(3, [account(5, "open"), account(5, "open")], 0);
  const after = reading(4, [account(3, "t1"), account(7, "t1")], 5);
  const transfer: Transfer = { name: "t1", outcome: "ok", revision: 4, call: 1, end: 4 };
  const good = { readings: [before, after], transfers: [transfer] };

  test("accepts a valid history", () => {
    expect(bankProblems(bank, good, history)).toEqual([]);
    const unknown: Transfer = { ...transfer, outcome: "unknown", revision: null };
    expect(bankProblems(bank, { ...good, transfers: [unknown] }, history)).toEqual([]);
    expect(
      bankProblems(bank, { ...good, transfers: [{ ...unknown, name: "t2" }] }, history),
    ).toEqual([]);
  });

  const half = {
    ...after,
    values: new Map([
      ["b/0", account(3, "t1")],
      ["b/1", account(5, "open")],
    ]),
  };
  test.each<[string, readonly BankRead[], readonly Transfer[], readonly Change[]]>([
    ["a read that sees a partly applied transfer", [half], [], history],
    [
      "a missing account",
      [{ ...after, values: new Map([["b/0", account(10, "t1")]]) }],
      [],
      history,
    ],
    [
      "a read of a state that never existed",
      [reading(3, [account(4, "t1"), account(6, "t1")])],
      [],
      history,
    ],
    ["a stale read", [{ ...before, call: 6, end: 7 }], [transfer], history],
    ["a partly applied transfer in the history", [], [], history.slice(0, -1)],
    ["an acknowledged transfer that is lost", [], [{ ...transfer, name: "t9" }], history],
    ["a transfer applied at a different revision", [], [{ ...transfer, revision: 5 }], history],
    [
      "a refused transfer that was applied",
      [],
      [{ ...transfer, outcome: "refused", revision: null }],
      history,
    ],
    [
      "a failed transfer that was applied",
      [],
      [{ ...transfer, outcome: "failed", revision: null }],
      history,
    ],
    [
      "a transfer applied twice",
      [],
      [{ ...transfer, outcome: "unknown", revision: null }],
      [...history, put("b/0", account(3, "t1"), 5)],
    ],
  ])("detects %s", (_name, readings, transfers, changes) => {
    expect(bankProblems(bank, { readings, transfers }, changes)).not.toEqual([]);
  });

  test("accepts a historical read of an old state", () => {
    const past = { ...before, isHistorical: true, call: 6, end: 7 };
    expect(bankProblems(bank, { ...good, readings: [after, past] }, history)).toEqual([]);
  });
});

describe("the counter check", () => {
  const count = (value: number | null, call: number): Increment => ({
    name: `c${call}`,
    counter: "n",
    value,
    again: null,
    call,
    end: call + 1,
  });
  const finals = (final: number) => new Map([["n", final]]);
  const good = [count(1, 0), count(2, 2), count(null, 4)];

  test("accepts a final value whether or not an increment of unknown outcome was applied", () => {
    expect(counterProblems(good, finals(2))).toEqual([]);
    expect(counterProblems(good, finals(3))).toEqual([]);
    const replayed = { ...count(1, 0), again: { value: 1, isReplayed: true } };
    expect(counterProblems([replayed], finals(1))).toEqual([]);
  });

  test.each<[string, readonly Increment[], number]>([
    ["an increment applied twice", good, 4],
    ["a lost increment", good, 1],
    ["two increments with the same result", [count(1, 0), count(1, 2)], 2],
    ["an increment result above the counter's final value", [count(7, 0)], 1],
    ["a counter that decreases", [count(2, 0), count(1, 5)], 2],
    [
      "a retry with a different result",
      [{ ...count(1, 0), again: { value: 2, isReplayed: true } }],
      1,
    ],
    [
      "a retry that was not marked as replayed",
      [{ ...count(1, 0), again: { value: 1, isReplayed: false } }],
      1,
    ],
  ])("detects %s", (_name, counts, final) => {
    expect(counterProblems(counts, finals(final))).not.toEqual([]);
  });
});

describe("the lease check", () => {
  const record: LeaseRecord = {
    id: 7,
    ttlMs: 1_000,
    keys: ["l/a", "l/b"],
    renewals: [
      { call: 0, end: 10 },
      { call: 500, end: 510 },
    ],
    observations: [
      { call: 600, end: 610, exists: true },
      { call: 1_490, end: 1_500, exists: false },
    ],
    left: [900, 400, 600],
  };
  const ends = [end("expire", "l/a", 5), end("expire", "l/b", 5)];
  const history = [put("l/a", "held", 3), put("l/b", "held", 3), ...ends];

  test("accepts a lease that expires on time", () => {
    expect(leaseProblems([record], history)).toEqual([]);
  });

  const gone = (at: number) => ({ call: at, end: at + 10, exists: false });
  test.each<[string, Partial<LeaseRecord>, readonly Change[]]>([
    ["expired early", { observations: [gone(1_400)] }, history],
    [
      "reappeared",
      { observations: [...record.observations, { call: 1_600, end: 1_610, exists: true }] },
      history,
    ],
    [
      "was renewed after it expired",
      { renewals: [...record.renewals, { call: 1_600, end: 1_610 }] },
      history,
    ],
    ["gained time without a renewal", { left: [5_000, 1_000, 8_000] }, history],
    ["never expired", {}, history.slice(0, 2)],
    [
      "lost a key to a delete instead of an expiry",
      {},
      [...history.slice(0, 2), ends[0] as Change, end("delete", "l/b", 5)],
    ],
    ["expired over several revisions", {}, [...history.slice(0, 3), end("expire", "l/b", 6)]],
    ["expired twice", {}, [...history, put("l/a", "held", 6), end("expire", "l/a", 7)]],
  ])("detects a lease that %s", (_name, about, changes) => {
    expect(leaseProblems([{ ...record, ...about }], changes)).not.toEqual([]);
  });
});

describe("the lock check", () => {
  const lock = "k";
  const history = [
    put("locks/k/a", "a", 3),
    put("locks/k/b", "b", 4),
    put("guarded", "w1", 5),
    end("delete", "locks/k/a", 6),
    put("guarded", "w2", 7),
    end("expire", "locks/k/b", 8),
  ];
  const write = (value: string, token: number, revision: number | null) =>
    ({ lock, key: "guarded", token, value, outcome: "ok", revision }) as const;
  const good: LockObservations = {
    attempts: [
      { lock, key: "locks/k/a", outcome: "ok" },
      { lock, key: "locks/k/b", outcome: "ok" },
      { lock, key: "locks/k/c", outcome: "failed" },
    ],
    holds: [
      { lock, token: 3, call: 0, end: 10 },
      { lock, token: 3, call: 5, end: 15 },
      { lock, token: 4, call: 16, end: 20 },
    ],
    writes: [write("w1", 3, 5), write("w2", 4, 7)],
  };

  test("accepts one holder at a time", () => {
    expect(lockProblems(good, history)).toEqual([]);
  });

  test.each<[string, Partial<LockObservations>, readonly Change[]]>([
    [
      "two simultaneous holders",
      { holds: [...good.holds, { lock, token: 9, call: 18, end: 30 }] },
      history,
    ],
    [
      "a fencing token that decreases",
      { holds: [...good.holds, { lock, token: 2, call: 30, end: 31 }] },
      history,
    ],
    [
      "a failed acquire that still entered the lock's queue",
      { attempts: [{ lock, key: "locks/k/a", outcome: "failed" }] },
      history,
    ],
    [
      "a successful acquire that created no lock key",
      { attempts: [{ lock, key: "locks/k/z", outcome: "ok" }] },
      history,
    ],
    ["a lock that is never released", {}, history.slice(0, -1)],
    ["a write by an earlier holder", { writes: [write("w1", 4, 5), write("w2", 3, 7)] }, history],
    ["a lost fenced write", { writes: [write("w9", 3, 5)] }, history],
    ["a write acknowledged at the wrong revision", { writes: [write("w1", 3, 6)] }, history],
    [
      "a refused write that was applied",
      { writes: [{ ...write("w1", 3, null), outcome: "refused" }] },
      history,
    ],
  ])("detects %s", (_name, about, changes) => {
    expect(lockProblems({ ...good, ...about }, changes)).not.toEqual([]);
  });
});
