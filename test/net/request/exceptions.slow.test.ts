/**
 * Injects an exception into every route and RPC: at its start, and at each of its calls to the
 * service. test/net/peer/peer-failures.test.ts does the same for the calls between nodes.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { startEtcdSite } from "../../etcd/api/etcd-site.ts";
import { eventually } from "../../support/until.ts";
import { allTargets, bodyOfCall, send, type Target } from "./targets.ts";

const BUG = new Error("an injected bug");
/**
 * A request that has not reached the injected fault within this time is treated as an idle stream.
 */
const QUIET_MS = 40;

/** Throws at the `left`-th injection point. 0 disables the fault. */
class Fault {
  left = 0;
  hasThrown = false;
  /** Called at each injection point. */
  onPass = () => {};

  pass(): void {
    this.onPass();
    if (this.left === 0 || --this.left > 0) return;
    this.hasThrown = true;
    throw BUG;
  }

  /**
   * Makes each method of the service and its components an injection point. Async methods reject.
   */
  in(target: object, depth = 0): object {
    return new Proxy(target, {
      get: (_, name) => {
        const value = target[name];
        const isPart =
          depth === 0 && typeof value === "object" && value !== null && Object.hasOwn(target, name);
        if (isPart) return this.in(value, 1);
        if (typeof value !== "function") return value;
        const call = (...args) => (this.pass(), value.apply(target, args));
        return value.constructor.name === "AsyncFunction" ? async (...args) => call(...args) : call;
      },
    });
  }
}

const VALUES = {
  bytes: ({ name }) => Buffer.from(name === "range_end" ? "b" : "a"),
  text: () => "a",
  number: () => 0,
  count: () => 1,
};

function bodyOf(target: Target): Buffer | undefined {
  if (target.kind !== "http") return bodyOfCall(target, VALUES);
  const { body } = target.route.example;
  return body && Buffer.from(JSON.stringify(body));
}

/** A response that has begun can only be reset, or end with an error line. */
function isInternal({ kind }: Target, { status, text }): boolean {
  if (status === "reset") return true;
  if (kind === "grpc") return status === "grpc 13";
  if (kind === "gateway") return /"code":13,/.test(text);
  return status === "500" && /"code":"INTERNAL".*"outcome":"unknown"/.test(text);
}

test("an exception fails only its request, is reported once, and leaks no memory", async () => {
  const etcd = await startEtcdSite();
  onTestFinished(() => etcd.close());
  const { site } = etcd;
  const { requests, gate } = site;
  const connection = { port: await site.listen(), session: etcd.session() };
  const fault = new Fault();
  gate.serve(fault.in(etcd.service));
  // Request labels contain a path, and slice labels do not.
  requests.scheduler.onWork = (what) => what.includes("/") && fault.pass();
  // Routes that have no description, such as /metrics, come from the server's own table.
  const described = allTargets();
  const others = site.routes
    .filter(({ method, url }) => method !== "HEAD" && !url.includes("*"))
    .filter(({ url }) => !described.some(({ path, route }) => (route?.path ?? path) === url))
    .map(({ method, url }) => ({
      kind: "http",
      name: url,
      verb: method,
      path: url,
      route: { example: {} },
    }));
  let injected = 0;
  for (const target of [...described, ...others]) {
    for (let point = 1; ; point++) {
      Object.assign(fault, { left: point, hasThrown: false });
      const arrived = new Promise<void>((resolve) => (fault.onPass = resolve));
      const sent = send(target, { ...connection, body: bodyOf(target) });
      // A request that is cancelled in flight would still arrive, and trigger the next fault.
      await Promise.race([arrived, sent.ended]);
      await (point === 1 ? sent.ended : Promise.race([sent.ended, sleep(QUIET_MS)]));
      fault.left = 0;
      const where = `${target.name} at point ${point}`;
      if (point === 1) expect(fault.hasThrown, where).toBe(true);
      if (!fault.hasThrown) {
        sent.cancel();
        break;
      }
      const ended = await sent.ended;
      expect(isInternal(target, ended), `${where}: ${JSON.stringify(ended)}`).toBe(true);
      expect(
        site.fatal.mock.calls.splice(0).map(([error]) => error),
        where,
      ).toEqual([BUG]);
      injected += 1;
    }
    // Wait, so that a cancelled request's work cannot trigger the next request's fault.
    while (requests.open.taken > 0) await sleep(1);
    expect(requests.memory.bytes, target.name).toBe(0);
  }
  expect(injected).toBeGreaterThan(2 * described.length);
  expect(requests.errorCount).toBe(injected);
  const put = { method: "PUT", body: { value: "v" } } as const;
  await eventually(async () => expect((await site.send("/keys/after/", put)).status).toBe(200));
});
