/** A failed `Lock` or `Campaign` leaves no key, and never deletes that of a call that succeeded. */
import { once } from "node:events";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { Election } from "../../../src/etcd/proto/election_pb.ts";
import { Lease } from "../../../src/etcd/proto/etcd_pb.ts";
import { Lock } from "../../../src/etcd/proto/lock_pb.ts";
import { Code } from "../../../src/net/grpc/status.ts";
import { ServiceError } from "../../../src/net/request/errors.ts";
import { until } from "../../support/until.ts";
import { startEtcdSite } from "./etcd-site.ts";
import { RpcClient } from "./rpc-client.ts";

const name = Buffer.from("job");
const KEY = "job/2";
const OK = { code: Code.ok };
const PATHS = { Lock: "/v3/lock/lock", Campaign: "/v3/election/campaign" };

/** Lease 1 holds the lock, and `wait` starts a call with lease 2. */
async function start(method) {
  const site = await startEtcdSite();
  const { service } = site;
  const client = new RpcClient(site.url);
  onTestFinished(() => site.close());
  onTestFinished(() => client.close());
  for (const ID of [1n, 2n]) await client.call(Lease.method.leaseGrant, { ID, TTL: 600n });
  await client.call(method, { name, lease: 1n });
  const wait = async () => {
    const { count } = service.watches;
    const call = client.open(method).send({ name, lease: 2n });
    call.stream.end();
    await until("the call waits", () => service.watches.count > count);
    return call;
  };
  const cancel = async (call) => {
    const { count } = service.watches;
    call.stream.destroy();
    await until("the call has ended", () => service.watches.count < count);
  };
  /** Cancels a call, and returns a function that delivers its delayed delete. */
  const cancelLate = async (call) => {
    const write = vi.spyOn(service, "write").mockReturnValueOnce(new Promise(() => {}));
    await cancel(call);
    const [command, options] = write.mock.lastCall;
    write.mockRestore();
    return () => service.write(command, { ...options, deadline: options.deadline + 60_000 });
  };
  const unlock = () => client.call(Lock.method.unlock, { key: Buffer.from("job/1") });
  const hasKey = () => service.locks.queues.has(KEY);
  return { site, client, service, wait, cancel, cancelLate, unlock, hasKey };
}

describe.each([Lock.method.lock, Election.method.campaign])("$name", (method) => {
  test.each(["isCutOff", "isBehind"])(
    "a failed call sends its delete at once: %s",
    async (state) => {
      const { service, wait, cancel, hasKey } = await start(method);
      const call = await wait();
      if (state === "isBehind") vi.spyOn(service.lag, "level", "get").mockReturnValue("behind");
      else vi.spyOn(service.leaderLoss, "isCutOff", "get").mockReturnValue(true);
      await cancel(call);
      await expect.poll(hasKey).toBe(false);
    },
  );

  test("a delete that fails is not repeated", async () => {
    const { client, service, wait, hasKey } = await start(method);
    const call = await wait();
    const write = vi.spyOn(service, "write");
    write.mockRejectedValueOnce(new ServiceError("NO_LEADER", "none"));
    service.watches.close();
    expect(await call.ended()).toMatchObject({ code: Code.unavailable });
    expect(write).toHaveBeenCalledTimes(1);
    const { deadline } = write.mock.lastCall[1];
    expect(deadline).toBeLessThanOrEqual(performance.now() + service.timeouts.requestMs);
    await client.call(Lease.method.leaseGrant, { ID: 3n, TTL: 600n });
    expect(write).toHaveBeenCalledTimes(2);
    expect(hasKey()).toBe(true);
  });

  // The first write looks for the key, and the second puts a key that already exists.
  test.each([1, 2])("a call that is cancelled during write %i spares its retry", async (held) => {
    const { client, service, wait, cancelLate, unlock } = await start(method);
    if (held === 2) await cancelLate(await wait());
    const write = service.write.bind(service);
    const resumed = Promise.withResolvers<void>();
    let count = 0;
    let abandoned = null;
    vi.spyOn(service, "write").mockImplementation((command, call) => {
      if (++count !== held) return write(command, call);
      abandoned = { scope: call.scope, written: resumed.promise.then(() => write(command, call)) };
      return abandoned.written;
    });
    const call = client.open(method).send({ name, lease: 2n });
    call.stream.end();
    await until("the write is held", () => abandoned);
    call.stream.destroy();
    await until("the call is cancelled", () => abandoned.scope.isClosed);
    const retry = await wait();
    const { revision } = service;
    resumed.resolve();
    await abandoned.written;
    // Any further write of the cancelled call is ordered before this one.
    await client.call(Lease.method.leaseGrant, { ID: 3n, TTL: 600n });
    expect(service.revision).toBe(revision);
    await unlock();
    expect(await retry.ended()).toMatchObject(OK);
  });

  test("a gateway call spares its retry from the moment that its input ends", async () => {
    const { site, client, service, wait, unlock } = await start(method);
    const retry = await wait();
    const { revision } = service;
    const arrived = once(site.site.app.server, "request");
    const abandoned = site.request("POST", PATHS[method.name]);
    const released = Promise.withResolvers<void>();
    // The first write returns after the socket's `end`, but before its `close`.
    vi.spyOn(service, "write").mockImplementationOnce(async (command, call) => {
      call.scope.whenReleased(released.resolve);
      const result = await service.write(command, call);
      const [{ socket }] = await arrived;
      abandoned.socket.end();
      await once(socket, "end");
      return result;
    });
    abandoned.end(JSON.stringify({ name: name.toString("base64"), lease: 2 }));
    await released.promise;
    // Any further write of the abandoned call is ordered before this one.
    await client.call(Lease.method.leaseGrant, { ID: 3n, TTL: 600n });
    expect(service.revision).toBe(revision);
    await unlock();
    expect(await retry.ended()).toMatchObject(OK);
  });

  test("many concurrent calls with one lease all get the lock", async () => {
    const { client, service, unlock } = await start(method);
    const calls = Array.from({ length: 50 }, () => client.call(method, { name, lease: 2n }));
    const write = vi.spyOn(service, "write");
    await until("all calls wait", () => service.watches.count === calls.length);
    expect(write.mock.calls.length).toBeLessThanOrEqual(3 * calls.length);
    await unlock();
    for (const result of await Promise.all(calls)) expect(result).toHaveProperty("header");
  });

  test("a retry whose first write times out does not prevent the delete", async () => {
    const { client, service, wait, cancel, hasKey } = await start(method);
    const call = await wait();
    vi.spyOn(service, "write").mockImplementationOnce(async (...args) => {
      await service.write(...args);
      throw new ServiceError("COMMIT_TIMEOUT", "late");
    });
    expect(await client.call(method, { name, lease: 2n })).toHaveProperty("code", Code.unavailable);
    await cancel(call);
    await expect.poll(hasKey).toBe(false);
  });

  test("a late delete does not release the lock of a retry", async () => {
    const { client, wait, cancelLate, unlock, hasKey } = await start(method);
    const deliver = await cancelLate(await wait());
    await unlock();
    expect(await client.call(method, { name, lease: 2n })).toHaveProperty("header");
    await deliver();
    expect(hasKey()).toBe(true);
  });

  test("a late delete does not release the lock of an earlier call", async () => {
    const { wait, cancelLate, unlock, hasKey } = await start(method);
    const earlier = await wait();
    const deliver = await cancelLate(await wait());
    await unlock();
    expect(await earlier.ended()).toMatchObject(OK);
    await deliver();
    expect(hasKey()).toBe(true);
  });

  test("a retry that fails deletes the key that it has found", async () => {
    const { wait, cancel, cancelLate, hasKey } = await start(method);
    await cancelLate(await wait());
    await cancel(await wait());
    await expect.poll(hasKey).toBe(false);
  });

  test("a holder keeps the lock if it repeats its call, and that fails", async () => {
    const { client, service } = await start(method);
    const refusal = new ServiceError("OVERLOADED", "busy");
    vi.spyOn(service.reads, "waitAndAuthorize").mockRejectedValueOnce(refusal);
    const result = await client.call(method, { name, lease: 1n });
    expect(result).toMatchObject({ code: Code.resourceExhausted });
    expect(service.locks.queues.has("job/1")).toBe(true);
  });

  test("a waiter and an observer outlast an outage that begins with the handover", async () => {
    const { client, service, wait, unlock } = await start(method);
    const call = await wait();
    const observer = client.open(Election.method.observe).send({ name });
    observer.stream.end();
    await observer.response(0);
    const read = vi.spyOn(service.reads, "waitAndAuthorize");
    for (const code of ["READ_TIMEOUT", "READ_TIMEOUT", "NO_LEADER", "NO_LEADER"])
      read.mockRejectedValueOnce(new ServiceError(code, "no quorum"));
    await unlock();
    expect(await call.ended()).toMatchObject(OK);
    expect(await observer.response(1)).toMatchObject({ kv: { lease: 2n } });
  });
});
