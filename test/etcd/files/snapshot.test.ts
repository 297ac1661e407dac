/** Conversion of etcd snapshots to Quorate states, and back. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { describe, expect, test, vi } from "vitest";
import { BoltReader } from "../../../src/etcd/files/bolt-reader.ts";
import { boltRecord, writeBolt } from "../../../src/etcd/files/bolt-writer.ts";
import { readSnapshot } from "../../../src/etcd/files/files.ts";
import { encodeFields } from "./encode-fields.ts";
import { revisionString, uint64String } from "../../../src/etcd/files/records.ts";
import { etcdSnapshot } from "../../../src/etcd/files/snapshot-writer.ts";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { byteStringToBytes } from "../../../src/lib/bytes.ts";
import { readBackup } from "../../../src/backup/reading/read-backup.ts";
import { restore } from "../../../src/server/offline/restore.ts";
import { verifyPassword } from "../../../src/service/auth/secrets.nodejs.ts";
import { apply, compact, del, put } from "../../core/kv/fixtures.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { contentsOf } from "../../server/bootstrap/data-dirs.ts";
import {
  finish,
  fixtureOf,
  historyIn,
  snapshotFrom,
  sourceOf,
  storeFrom,
  VERSIONS,
} from "./fixtures.ts";
import { LEASE } from "./members.ts";

type Changes = Record<string, Record<string, Uint8Array>>;

/** A database with these records added or replaced, without a checksum. */
function edited(snapshot: Uint8Array | null, changes: Changes): Buffer {
  const reader = snapshot && new BoltReader(sourceOf(snapshot));
  const names = new Set([...(reader?.bucketNames ?? []), ...Object.keys(changes)]);
  const buckets = [...names].map((name) => {
    const old = Array.from(
      reader?.records(name) ?? [],
      ({ key, value }) => [key.toString("latin1"), value] as const,
    );
    const all = [...new Map([...old, ...Object.entries(changes[name] ?? {})])];
    return [
      name,
      () => all.toSorted(([a], [b]) => (a < b ? -1 : 1)).map((each) => boltRecord(...each)),
    ] as const;
  });
  return Buffer.concat([...writeBolt(new Map(buckets))]);
}

function putAt(revision: number, key: string, lease = 0) {
  const fields = [
    [1, key],
    [2, revision],
    [3, revision],
    [4, 1],
    [6, lease],
  ] as const;
  return { [revisionString(revision)]: encodeFields(fields) };
}

function newStore(): KvStore {
  const store = new KvStore();
  apply(store, { type: "format", format: 3 });
  return store;
}

describe.for(VERSIONS)("a snapshot of etcd %s", (version) => {
  const { snapshot, history } = fixtureOf(version);

  test("has the keys and the history that etcd shows, with or without its checksum", () => {
    expect(historyIn(storeFrom(snapshot))).toEqual(history);
    expect(historyIn(storeFrom(snapshot.subarray(0, -32)))).toEqual(history);
  });

  test("has the leases, users, roles and passwords", async () => {
    const { leases, users } = storeFrom(snapshot);
    expect(leases.from(1, 9).map(({ id, deadline }) => [id, deadline])).toEqual([
      [LEASE, 3_600_000],
      [2n ** 64n - 5n, 3_600_000],
    ]);
    expect(leases.spanOf(LEASE)).toMatchObject({ first: "leased", count: 1 });
    const app = { user: "app", authRevision: users.revision };
    expect(users.refusalOf(app, { key: "app/1", right: "write" })).toBeNull();
    expect(users.refusalOf(app, { key: "other", right: "read" })).toBe("PERMISSION_DENIED");
    expect(users.users.get("certified")?.passwordHash).toBeNull();
    const hash = users.users.get("app")?.passwordHash ?? null;
    expect([await verifyPassword("sécret", hash), await verifyPassword("secret", hash)]).toEqual([
      true,
      false,
    ]);
  });

  test("is unchanged by a round trip through Quorate's snapshot writer", () => {
    expect(historyIn(storeFrom(snapshotFrom(storeFrom(snapshot))))).toEqual(history);
  });
});

describe("a snapshot of Quorate", () => {
  function filled(): KvStore {
    const store = newStore();
    const auth = (change: object) => ({ type: "auth", change });
    const commands = [
      put("a", "1"),
      put("b", "x".repeat(300_000)),
      put("a", "2"),
      compact(3),
      { ...put("short", "v"), lease: { kind: "ttl", ttlMs: 5 } },
      { ...put("long", "v"), lease: { kind: "ttl", ttlMs: 1_500 } },
      { type: "once", key: "request", command: del("a") },
      auth({ type: "putRole", role: "ops", permissions: [], isOperator: true }),
      auth({ type: "addUser", user: "old", passwordHash: "scrypt$salt$hash" }),
      auth({ type: "addToken", hash: "h", user: "old", purpose: "ci", ttlMs: 9_000 }),
      { type: "expire", ids: [2 ** 52 + 1] },
    ];
    commands.forEach((command, at) => store.apply(encodeCommand(command), 1_000 + 10 * at));
    return store;
  }
  const fieldsOf = (store: KvStore) => {
    const { leases, responses, users, time, nextLease } = store.freeze().fields;
    return {
      leases: leases.valuesArray(),
      responses: responses.valuesArray(),
      users,
      time,
      nextLease,
    };
  };

  test("preserves the data that only Quorate has", () => {
    const store = filled();
    const copy = storeFrom(snapshotFrom(store));
    expect(historyIn(copy)).toEqual(historyIn(store));
    expect(fieldsOf(copy)).toEqual(fieldsOf(store));
    expect([...copy.changesFrom(copy.revision)]).toMatchObject([{ key: "short", expired: true }]);
  });

  test("drops API tokens on restore if etcd has modified the users since", () => {
    const changed = edited(snapshotFrom(filled()), {
      auth: { authRevision: byteStringToBytes(uint64String(99)) },
    });
    const { users } = storeFrom(changed);
    expect([users.tokens.findIncludingExpired("h"), users.roles.get("ops")?.isOperator]).toEqual([
      null,
      false,
    ]);
    expect(finish(readSnapshot(sourceOf(changed))).warnings).toEqual([
      expect.stringContaining("tokens"),
    ]);
  });

  test("preserves the current revision even if no key changed at it", () => {
    const store = newStore();
    apply(store, put("a", "1"), { type: "bump", revision: 5e9 });
    const snapshot = snapshotFrom(store);
    expect(storeFrom(snapshot)).toMatchObject({ revision: 5e9, bumpRevision: 5e9, liveKeys: 1 });
    const last = [...new BoltReader(sourceOf(snapshot)).records("key")].at(-1);
    expect(last?.key.readBigUInt64BE()).toBe(5_000_000_000n);
  });

  test("omits a key's earlier history if an import overwrote its version", () => {
    const store = newStore();
    const change = {
      type: "put",
      key: "a",
      value: byteStringToBytes("9"),
      version: 9,
      createRevision: 2,
      lease: 0,
    };
    apply(store, put("a", "1"), {
      type: "import",
      leases: [],
      revisions: [{ revision: 20, changes: [change] }],
    });
    const snapshot = snapshotFrom(store);
    expect([...new BoltReader(sourceOf(snapshot)).records("key")]).toHaveLength(1);
    expect(historyIn(storeFrom(snapshot))).toMatchObject({ from: 20, now: ["a=9 9 2 20 0"] });
  });

  test("omits a permission with an empty range", () => {
    const store = newStore();
    const permissions = [{ right: "read", key: "", end: "\0" }];
    apply(store, {
      type: "auth",
      change: { type: "putRole", role: "r", permissions, isOperator: false },
    });
    expect(finish(readSnapshot(sourceOf(snapshotFrom(store)))).auth.roles).toMatchObject([
      { permissions: [] },
    ]);
  });

  test("is written in small chunks, and ignores concurrent writes", () => {
    const store = newStore();
    for (let at = 0; at < 3_000; at++)
      apply(store, put(`${at % 2_000}`, at === 0 ? "x".repeat(1e6) : "v"));
    apply(store, compact(1_900));
    const before = historyIn(store);
    const pieces = [];
    for (const piece of etcdSnapshot(store.freeze())) {
      pieces.push(piece);
      apply(store, del(`${pieces.length}`), compact(store.revision));
    }
    expect(Math.max(...pieces.map(({ length }) => length))).toBe(128 * 1024);
    expect(pieces.findIndex(({ length }) => length > 0)).toBeGreaterThan(5);
    expect(historyIn(storeFrom(Buffer.concat(pieces)))).toEqual(before);
  });
});

test("a key whose lease is missing is kept, as etcd does", () => {
  const store = storeFrom(edited(null, { meta: {}, key: putAt(2, "a", 9) }));
  expect(historyIn(store).now).toEqual(["a= 1 2 2 0"]);
});

describe("quorate restore", () => {
  const { snapshot, history } = fixtureOf("3.7");
  function restoring(content: Uint8Array, file = "") {
    const folder = temporaryFolder();
    writeFileSync(join(folder, "file"), content);
    const config = {
      name: "n1",
      dataDir: join(folder, "n1"),
      peerUrl: "http://127.0.0.1:1",
      initialCluster: null,
    };
    // A file stream opens its file even if nothing reads it, perhaps after the folder is removed.
    const chunks = Array.from({ length: Math.ceil(content.length / 4_000) }, (_, at) =>
      content.subarray(at * 4_000, (at + 1) * 4_000),
    );
    const stdin = vi.spyOn(process, "stdin", "get").mockReturnValue(Readable.from(chunks));
    const done = restore(file || join(folder, "file"), config, { keepRevisions: true });
    return { ...config, done: done.finally(() => stdin.mockRestore()) };
  }

  test.for(["", "-"])("restores an etcd snapshot from a file or stdin (%s)", async (file) => {
    const { done, dataDir } = restoring(snapshot, file);
    expect(await done).toMatchObject({ revision: history.revision, keys: history.now.length });
    const { snapshotName } = await contentsOf(dataDir);
    expect(historyIn((await readBackup(join(dataDir, snapshotName))).store)).toEqual(history);
  });

  const flipped = Buffer.from(snapshot);
  flipped[flipped.indexOf("again")] ^= 1;
  const longKey = `long/${"k".repeat(5_000)}`;
  test.for([
    ["SHA-256 checksum is wrong", flipped],
    ["cut off", snapshot.subarray(0, 3 * 4096)],
    ["cut off", snapshot.subarray(0, -1)],
    ["not one of etcd", edited(null, { logs: {} })],
    [
      "storage version 3.8.0",
      edited(snapshot, { meta: { storageVersion: byteStringToBytes("3.8.0") } }),
    ],
    ["CORRUPT alarm", edited(snapshot, { alarm: { "\x08\x01\x10\x02": new Uint8Array() } })],
    ['key "long/kkk', edited(snapshot, { key: putAt(history.revision + 1, longKey) })],
    ['key "long/kkk', edited(snapshot, { key: putAt(2, longKey) })],
  ] as const)(
    "refuses an unusable snapshot without writing anything: %s",
    async ([problem, content]) => {
      const { done, dataDir } = restoring(content);
      await expect(done).rejects.toMatchObject({
        name: "OperatorError",
        message: expect.stringContaining(problem),
      });
      expect(existsSync(dataDir)).toBe(false);
    },
  );
});
