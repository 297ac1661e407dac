/** Memory reservations and error handling in the service's operations. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { CallAccess } from "../../../src/etcd/api/access.ts";
import { rpcMethodsOf } from "../../../src/etcd/api/call.ts";
import { Watch } from "../../../src/etcd/proto/etcd_pb.ts";
import { Leases } from "../../../src/core/kv/leases.ts";
import { prefixRange } from "../../../src/core/kv/mvcc/query.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { Guard } from "../../../src/lib/guard.ts";
import { Scheduler } from "../../../src/lib/scheduler.ts";
import { Gate } from "../../../src/service/gate.ts";
import { eventually } from "../../support/until.ts";
import { keyFor, Lab, linearizable, putOf } from "../../service/lab.ts";
import { ManualClock } from "../../core/watch/fixtures.ts";
import { openRequest, testLayer } from "./layer.ts";

const MB = 1_000_000;
const ALL = { ...prefixRange(keyFor("k")), limit: 0, keysOnly: false, countOnly: false };
const NAMES = Array.from({ length: 500 }, (_, at) => `k${at}`);

let lab, service, clock, layer;

beforeEach(async () => {
  lab = await Lab.start(["n1"]);
  ({ service } = await lab.leader());
  clock = new ManualClock();
  // The pool for work has 1.2 MB.
  layer = testLayer({ bytesMax: 4 * MB, scheduler: new Scheduler(clock) });
});

afterEach(() => lab.close());

function request() {
  const opened = openRequest(layer);
  return Object.assign(opened, { call: { ...linearizable(), scope: opened.scope } });
}

function putAll(value: string) {
  return Promise.all(NAMES.map((name) => service.write(putOf(name, value), linearizable())));
}

function txnOf(operation) {
  return { compares: [], success: [operation], failure: [] };
}

test.each(["a transaction", "a list", "a batch"])(
  "%s at a past revision reserves memory for keys deleted since",
  async (kind) => {
    await putAll("v");
    const { revision } = service;
    await service.txn(txnOf({ ...ALL, type: "delete", returnPrevious: false }), linearizable());
    const { call, scope } = request();
    if (kind === "a transaction") await service.txn(txnOf({ ...ALL, type: "get", revision }), call);
    else if (kind === "a batch") {
      await service.reads.getMany({ keys: NAMES.map(keyFor), revision, bytesMax: MB }, call);
    } else await service.reads.list({ ...ALL, limit: 1_000, revision }, MB, call);
    expect(scope.reservedBytes).toBeGreaterThan(NAMES.length * 128);
  },
);

test("a slow range that retains old values is aborted only after compaction", async () => {
  await putAll("v".repeat(4_000));
  const slow = request();
  await service.reads.query(ALL, Number.POSITIVE_INFINITY, slow.call);
  await putAll("w");
  clock.pass(1_100);
  expect(slow.isAborted).toBe(false);
  await service.write({ type: "compact", revision: service.revision }, linearizable());
  clock.pass(1_100);
  expect(slow.isAborted).toBe(true);
});

test("a lock waiter releases its reservation, and leaves the queue on disconnect", async () => {
  const wanted = { name: "job", ttlMs: 60_000, waitMs: 60_000 };
  const waiting = async () => (await service.locks.state("job", linearizable())).waiting;
  await service.locks.acquire({ ...wanted, owner: "a" }, linearizable());
  const { call, scope } = request();
  await scope.reserve(2 * MB);
  const wait = service.locks.acquire({ ...wanted, owner: "b" }, call);
  await eventually(async () => expect(await waiting()).toBe(1));
  expect(request().scope.reserve(20_000)).toBe(null);
  const next = service.locks.acquire({ ...wanted, owner: "c" }, request().call);
  await expect(next).rejects.toMatchObject({ code: "OVERLOADED", outcome: "not_applied" });
  scope.close();
  await expect(wait).rejects.toMatchObject({ code: "LOCK_HELD" });
  expect(await waiting()).toBe(0);
});

test("an exception in the store's deferred work during a backup stops the node", () => {
  const failStop = vi.fn();
  const store = new KvStore(undefined, new Guard({ failStop, report() {} }));
  const settle = vi.spyOn(Leases.prototype, "detachPending").mockImplementationOnce(() => {
    throw new Error("planted");
  });
  try {
    store.settle();
  } finally {
    settle.mockRestore();
  }
  expect(failStop).toHaveBeenCalledTimes(1);
});

test("a stream keeps its next request's reservation while it handles the current one", async () => {
  const handle = vi.fn();
  const served = { method: Watch.method.watch, unary: null, stream: (it) => it.receive(handle) };
  const gate = new Gate();
  gate.serve(service);
  const access = new CallAccess(gate);
  const method = rpcMethodsOf(new Map([["watch", served]]), { requests: layer, access }).get(
    "watch",
  );
  const call = method.open(
    { client: "a", token: "t", timeoutMs: null },
    { pause() {}, resume() {} },
  );
  // One unknown field of 2^15 bytes.
  const request = Buffer.concat([Buffer.of(0x7a, 0x80, 0x80, 0x02), Buffer.alloc(2 ** 15)]);
  call.expect(request.length);
  call.message(request);
  call.expect(request.length);
  await eventually(() => {
    clock.turn();
    expect(handle).toHaveBeenCalled();
  });
  expect(layer.memory.bytes).toBeGreaterThan(request.length);
  call.close();
});

test("an invalid command is refused before it is encoded", async () => {
  const grant = service.write({ type: "grant", id: 1, ttlMs: 0.5 }, request().call);
  await expect(grant).rejects.toMatchObject({ code: "INVALID_PARAM", outcome: "not_applied" });
});
