/** Permissions that are revoked during a request, or that a lagging node has not applied yet. */
import { afterEach, describe, expect, test, vi } from "vitest";
import type { AuthInfo } from "../../src/core/kv/auth/users.ts";
import type { AuthChange } from "../../src/core/kv/auth/change.ts";
import { prefixEnd } from "../../src/core/kv/mvcc/key.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import type { Call, ReadCall } from "../../src/net/request/call.ts";
import type { KvService } from "../../src/service/kv-service.ts";
import type { NodeId } from "../../src/core/raft/types.ts";
import { PeerCallError } from "../../src/net/peer/sending/peer-link.ts";
import { openRequest, testLayer } from "../net/request/layer.ts";
import { eventually } from "../support/until.ts";
import { failure, keyFor, Lab, type LabNode, linearizable, putOf, stale, within } from "./lab.ts";

let lab: Lab;
afterEach(async () => {
  vi.restoreAllMocks();
  await lab.close();
});

function by(author: AuthInfo): Call {
  return { ...within(), author };
}

function byRoot({ store }: LabNode): Call {
  return by({ user: "root", authRevision: store.users.revision });
}

/** Creates the user eve, an operator who may read and write keys with this prefix. */
async function withEve(node: LabNode, prefix: string): Promise<AuthInfo> {
  const key = keyFor(prefix);
  const permissions = [{ right: "readwrite", key, end: prefixEnd(key) }] as const;
  await node.service.users.change({ type: "enable", passwordHash: "" }, within());
  const changes: readonly AuthChange[] = [
    { type: "putRole", role: "r", isOperator: true, permissions },
    { type: "putUser", user: "eve", passwordHash: null, newRoles: ["r"] },
  ];
  for (const change of changes) await node.service.users.change(change, byRoot(node));
  return { user: "eve", authRevision: node.store.users.revision };
}

async function revokePermissions(node: LabNode): Promise<void> {
  await node.service.users.change({ type: "deleteRole", role: "r" }, byRoot(node));
}

/** Blocks appends and catch-up calls to the node, so that it misses permission changes. */
function leaveBehind(behind: NodeId): void {
  lab.isLost = ({ to, type }) => to === behind && type === "append";
  lab.onCall = async ({ to, type }) => {
    if (to === behind && type === "catchUp") throw new PeerCallError(to, "gone", { sent: false });
  };
}

const DENIED = { code: "PERMISSION_DENIED" };

const QUERY = { key: keyFor("s/"), end: keyFor("s0"), limit: 0, keysOnly: false, countOnly: false };
type Request = (node: LabNode, call: ReadCall) => Promise<unknown>;
/** Requests that are queued in the scheduler after they are authenticated. */
const waiting: Readonly<Record<string, Request>> = {
  "a list": ({ service }, call) => service.reads.list(QUERY, 1_000, call),
  "a query": ({ service }, call) => service.reads.query(QUERY, 1_000, call),
  "a batch read": ({ service }, call) =>
    service.reads.getMany({ keys: [keyFor("s/a")], revision: null, bytesMax: 1_000 }, call),
  "a hash": ({ service }, call) => service.reads.hash(null, call),
  "a backup": ({ store, service }, call) => {
    // The store reports deferred work until the backup has yielded once.
    const { calls } = vi.mocked(nodeClock).defer.mock;
    let hasWaited = false;
    vi.spyOn(store, "settle").mockImplementation(() => (hasWaited ||= calls.length > 0));
    return service.backups.begin(call);
  },
};

test.each(Object.entries(waiting))(
  "%s is denied if its permission is revoked while it is queued",
  async (_, ask) => {
    lab = await Lab.start(["n1"]);
    const node = await lab.leader();
    const author = await withEve(node, "");
    const held: (() => void)[] = [];
    const defer = vi.spyOn(nodeClock, "defer").mockImplementation((run) => void held.push(run));
    const asked = failure(ask(node, { ...stale(), ...within(60_000), author }));
    await eventually(() => expect(held).not.toEqual([]));
    await revokePermissions(node);
    await node.service.write(putOf("s/a", "secret"), byRoot(node));
    defer.mockRestore();
    for (const run of held) run();
    expect(await asked).toMatchObject(DENIED);
  },
);

describe("a lock", () => {
  const LONG_MS = 60_000;
  const wanted = (owner: string, waitMs: number) => ({ name: "l", owner, ttlMs: LONG_MS, waitMs });

  test("does not reveal its holder to a waiter whose permission was revoked", async () => {
    lab = await Lab.start(["n1"]);
    const node = await lab.leader();
    const { locks } = node.service;
    const author = await withEve(node, "locks/");
    await locks.acquire(wanted("secret", 0), byRoot(node));
    const { scope } = openRequest(testLayer());
    const first = failure(locks.acquire(wanted("eve", LONG_MS), by(author)));
    await eventually(async () => {
      expect(await locks.state("l", byRoot(node))).toMatchObject({ waiting: 1 });
    });
    // The first request owns the queue key, so this one ends without a write.
    const call = { ...by(author), scope };
    const second = failure(locks.acquire(wanted("eve", LONG_MS), call));
    await eventually(() => expect(node.store.get(keyFor("locks/l/eve"))?.version).toBe(2));
    await revokePermissions(node);
    scope.close();
    expect(JSON.stringify(await second)).not.toContain("secret");
    await node.service.write(
      { type: "delete", key: keyFor("locks/l/eve"), conditions: [], returnPrevious: false },
      byRoot(node),
    );
    expect(JSON.stringify(await first)).not.toContain("secret");
  });

  test("list rejects a start key that the user may not read", async () => {
    lab = await Lab.start(["n1"]);
    const node = await lab.leader();
    const author = await withEve(node, "locks/");
    const { locks } = node.service;
    expect(await locks.list(null, 10, by(author))).toEqual({ locks: [], next: null });
    expect(await failure(locks.list(keyFor("a"), 10, by(author)))).toMatchObject(DENIED);
  });
});

test("a lagging node checks current permissions before it renews a lease", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const leader = await lab.leader();
  const { id: behind, service } = await lab.follower();
  const author = await withEve(leader, "s/");
  await leader.service.write({ type: "grant", id: 7, ttlMs: 60_000 }, by(author));
  const lease = { kind: "lease", id: 7 } as const;
  await leader.service.write({ ...putOf("s/a", "v"), lease }, by(author));
  await service.reads.get(keyFor("s/a"), null, { ...linearizable(), author });
  leaveBehind(behind);
  await revokePermissions(leader);
  const renewed = failure(service.renew(7, by(author)));
  await eventually(() => expect(lab.calls.at(-1)?.from).toBe(behind));
  lab.isLost = () => false;
  expect(await renewed).toMatchObject(DENIED);
});

describe("a lagging node", () => {
  async function withOneBehind() {
    lab = await Lab.start(["n1", "n2", "n3"]);
    const leader = await lab.leader();
    const { id: behind, service } = await lab.follower();
    await leader.service.write(putOf("s/a", "v"), within());
    await service.reads.get(keyFor("s/a"), null, linearizable());
    const reconnectAfterCall = async () => {
      await eventually(() => expect(lab.calls.at(-1)?.from).toBe(behind));
      lab.isLost = () => false;
    };
    const startLagging = () => leaveBehind(behind);
    return { leader, service, startLagging, reconnectAfterCall };
  }

  test("rejects an anonymous compaction once authentication is enabled", async () => {
    const { leader, service, startLagging, reconnectAfterCall } = await withOneBehind();
    startLagging();
    await withEve(leader, "s/");
    const refused = failure(service.write({ type: "compact", revision: 2 }, within()));
    await reconnectAfterCall();
    expect(await refused).toMatchObject({ code: "AUTH_REQUIRED" });
  });

  test("raises no alarm for an anonymous client once authentication is enabled", async () => {
    const { leader, service, startLagging, reconnectAfterCall } = await withOneBehind();
    startLagging();
    await withEve(leader, "s/");
    const alarm = { kind: "corrupt", member: "1", neededBytes: 0, isOn: true } as const;
    const refused = failure(service.alarms.change(alarm, within()));
    await reconnectAfterCall();
    expect(await refused).toMatchObject({ code: "AUTH_REQUIRED" });
    expect(leader.store.alarms).toEqual([]);
  });

  const admin: Readonly<Record<string, (service: KvService, call: ReadCall) => Promise<unknown>>> =
    {
      "a stale backup": (service, call) => service.backups.begin(call),
      "a snapshot": (service, call) => service.backups.save(call),
      "a stale hash": (service, call) => service.reads.hash(null, call),
      "a maintenance call": (service, call) => service.authorizeOperator(call),
    };

  test.each(Object.entries(admin))("catches up before it permits %s", async (_, ask) => {
    const { leader, service, startLagging } = await withOneBehind();
    const author = await withEve(leader, "");
    await service.reads.get(keyFor("s/a"), null, { ...linearizable(), author });
    startLagging();
    await revokePermissions(leader);
    const refused = failure(ask(service, { ...stale(), ...by(author) }));
    lab.isLost = () => false;
    expect(await refused).toMatchObject(DENIED);
  });

  test("accepts a certificate after the user's password has changed", async () => {
    const { leader, service, startLagging, reconnectAfterCall } = await withOneBehind();
    await withEve(leader, "s/");
    await service.reads.get(keyFor("s/a"), null, { ...linearizable(), author: "node" });
    startLagging();
    const change = { type: "putUser", user: "eve", passwordHash: "new", newRoles: null } as const;
    await leader.service.users.change(change, byRoot(leader));
    const proof = { credentials: { certificate: "eve" }, client: "" };
    const author = await service.authenticator.identify(proof);
    const read = service.reads.get(keyFor("s/a"), null, { ...linearizable(), author });
    await reconnectAfterCall();
    expect(await read).toMatchObject({ found: { key: "s/a" } });
  });
});

test("every member has applied a permission change when it is acknowledged", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const [leader, follower] = [await lab.leader(), await lab.follower()];
  const everything = { right: "read", key: keyFor("a"), end: null } as const;
  const token = { hash: "0".repeat(32), user: "eve", purpose: "test", ttlMs: 60_000 };
  const changes: readonly AuthChange[] = [
    { type: "enable", passwordHash: "" },
    { type: "putRole", role: "r", isOperator: false, permissions: [everything] },
    { type: "putUser", user: "eve", passwordHash: "old", newRoles: ["r"] },
    { type: "addToken", ...token },
    { type: "deleteToken", hash: token.hash },
    { type: "setPassword", user: "eve", passwordHash: "new" },
    { type: "revokePermission", role: "r", range: everything },
    { type: "revokeRole", user: "eve", role: "r" },
    { type: "deleteRole", role: "r" },
    { type: "deleteUser", user: "eve" },
    { type: "disable" },
  ];
  for (const node of [leader, follower]) {
    for (const change of changes) {
      await node.service.users.change(change, by({ user: "root", authRevision: 1_000 }));
      if (change.type === "addToken") continue;
      const applied = lab.nodes.map(({ store }) => store.commands);
      expect(applied, change.type).toEqual(lab.nodes.map(() => node.store.commands));
    }
  }
});
