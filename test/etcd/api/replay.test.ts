/** Requests replayed from etcd's log have the same outcome as in etcd, or are refused. */
import { create, toBinary } from "@bufbuild/protobuf";
import { compareSync } from "bcryptjs";
import { expect, test } from "vitest";
import { readSnapshot } from "../../../src/etcd/files/files.ts";
import { encodeFields } from "../files/encode-fields.ts";
import { PutRequestSchema, TxnRequestSchema } from "../../../src/etcd/proto/etcd_pb.ts";
import { replay } from "../../../src/etcd/replay/replay.ts";
import { ByteWriter } from "../../../src/lib/bytes.ts";
import { finish, fixtureOf, sourceOf, storeOf } from "../files/fixtures.ts";
import { bytes, LEASE } from "../files/members.ts";

/** In this fixture, authentication is enabled, and the user `app` may write under `app/`. */
const database = finish(readSnapshot(sourceOf(fixtureOf("3.7").snapshot)));
const { revision: before } = database.keys;

function request(field: number, body: Uint8Array, { user = "root", changes = 0 } = {}) {
  const out = new ByteWriter();
  out.varint(100 * 8 + 2);
  out.sized(
    encodeFields([
      [2, user],
      [3, database.auth.revision + changes],
    ]),
  );
  out.varint(field * 8 + 2);
  out.sized(body);
  return out.finish();
}

/** A message whose fields are numbered from 1. */
const message = (...values) => encodeFields(values.map((value, at) => [at + 1, value]));
const put = (key: string, author = {}, lease = 0n) =>
  request(
    4,
    toBinary(PutRequestSchema, create(PutRequestSchema, { key: bytes(key), lease })),
    author,
  );
const txn = (success, author = {}) =>
  request(6, toBinary(TxnRequestSchema, create(TxnRequestSchema, { success })), author);
const op = (name: string, value) => ({ request: { case: name, value } });

async function replayed(...entries: Uint8Array[]) {
  const pending = entries.map((data, at) => ({ index: 500 + at, data }));
  const chunks = await replay(database, pending, { digest: Buffer.alloc(32) });
  return storeOf([...chunks].filter(({ length }) => length > 0));
}

const revisionsOf = (store, ...keys: string[]) =>
  keys.map((key) => (store.get(key) === null ? null : store.get(key).modRevision - before));

test("an unauthorized request does not consume a revision", async () => {
  const [app, nobody] = [{ user: "app" }, { user: "" }];
  const store = await replayed(put("x", app), put("y", nobody), put("app/x", app));
  expect(revisionsOf(store, "x", "y", "app/x")).toEqual([null, null, 1]);
});

test("an auth change invalidates the writes that were proposed before it", async () => {
  const store = await replayed(request(1200, message("role")), put("x"), put("y", { changes: 1 }));
  expect(revisionsOf(store, "x", "y")).toEqual([null, 1]);
});

test("only root can change users, and plaintext passwords from etcd 3.4 are hashed", async () => {
  const store = await replayed(
    request(1100, message("mallory", "pw"), { user: "app" }),
    request(1100, message("bob", "secret")),
  );
  expect(store.users.users.has("mallory")).toBe(false);
  expect(compareSync("secret", store.users.users.get("bob").passwordHash)).toBe(true);
});

test("the NOSPACE alarm stops puts and grants while it is raised", async () => {
  const [raise, disarm] = [1, 2].map((action) => request(10, message(action, 7, 1)));
  const store = await replayed(raise, put("x"), request(8, message(60, 9)), disarm, put("y"));
  expect(revisionsOf(store, "x", "y")).toEqual([null, 1]);
  expect(store.leases.get(9)).toBeNull();
});

test("leases are granted and revoked in order", async () => {
  const [grant, revoke] = [request(8, message(60, 9)), request(9, message(LEASE))];
  const store = await replayed(put("x", {}, 9n), grant, revoke, put("y", {}, 9n));
  expect(revisionsOf(store, "x", "leased", "y")).toEqual([null, null, 2]);
  expect(store.leases.keysIn(9, { after: null, entries: 9, bytes: 99 }).keys).toEqual(["y"]);
});

test("a transaction fails if it reads a revision that was just compacted", async () => {
  const read = op("requestRange", { key: bytes("a"), revision: BigInt(before - 1) });
  const write = (key: string) => txn([read, op("requestPut", { key: bytes(key) })]);
  const store = await replayed(write("x"), request(7, message(before)), write("y"));
  expect(revisionsOf(store, "x", "y")).toEqual([1, null]);
});

test("a request is refused if its outcome depends on the etcd version", async () => {
  const nested = op("requestTxn", { success: [op("requestPut", { key: bytes("x") })] });
  expect(revisionsOf(await replayed(txn([nested])), "x")).toEqual([1]);
  await expect(replayed(txn([nested], { user: "app" }))).rejects.toThrow(
    /entry 500 .* only some versions of etcd permit it/,
  );
});

test("since etcd 3.6, a lease revocation by root is applied despite an auth change", async () => {
  const entries = [request(1200, message("role")), request(9, message(LEASE))];
  expect((await replayed(...entries)).get("leased")).toBeNull();
  const older = finish(readSnapshot(sourceOf(fixtureOf("3.4").snapshot)));
  const pending = entries.map((data, at) => ({ index: 500 + at, data }));
  await expect(replay(older, pending, { digest: Buffer.alloc(32) })).rejects.toThrow(
    /entry 501 .* only some versions of etcd permit it/,
  );
});

test("a request of an unknown type is refused", async () => {
  await expect(replayed(request(77, message()))).rejects.toThrow("its type 77 is unknown");
});
