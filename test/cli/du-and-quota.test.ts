/** `quorate du`, `quorate quota` and `quorate top --by`, against a node that serves both APIs. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Encrypter, generateIdentity, identityToRecipient } from "age-encryption";
import { afterAll, beforeAll, expect, test } from "vitest";
import { KV } from "../../src/etcd/proto/etcd_pb.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { snapshotFrom } from "../etcd/files/fixtures.ts";
import { type EtcdSite, startEtcdSite } from "../etcd/api/etcd-site.ts";
import { RpcClient } from "../etcd/api/rpc-client.ts";
import { inProcess } from "./in-process.ts";
import { parseJsonLines } from "./run.ts";

let etcd: EtcdSite;
let rpc: RpcClient;

const cli = (...args) => inProcess(args, { env: { QUORATE_ENDPOINTS: etcd.url } });
const rows = async (...args) => parseJsonLines(await cli(...args));
const put = (key, bytes) =>
  rpc.call(KV.method.put, { key: Buffer.from(key, "latin1"), value: Buffer.alloc(bytes) });

beforeAll(async () => {
  etcd = await startEtcdSite();
  rpc = new RpcClient(etcd.url);
  await put("r/a/1", 500);
  await put("r/a/1", 100);
  await put("r/b/x/1", 300);
  await put("r/\xff\x1b/1", 10);
  await put("r/key", 0);
});

afterAll(async () => {
  rpc.close();
  await etcd.close();
});

const CHILDREN = [
  { prefix: "r/b/", keys: 1, bytes: 435, history_bytes: 0, is_key: false },
  { prefix: "r/a/", keys: 1, bytes: 233, history_bytes: 633, is_key: false },
  {
    prefix: "ci//Gy8=",
    key_encoding: "base64",
    keys: 1,
    bytes: 144,
    history_bytes: 0,
    is_key: false,
  },
  { prefix: "r/key", keys: 1, bytes: 133, history_bytes: 0, is_key: true },
];

test("du lists sub-prefixes by size, and escapes their names in a table", async () => {
  expect(await rows("du", "r/")).toEqual(CHILDREN);
  expect((await rows("du", "--depth", "3"))[0].prefix).toBe("r/b/x/");
  expect((await cli("du", "r/", "-o", "table")).stdout).toContain("r/\\xff\\u001b/");
});

test("du reads a backup and an etcd snapshot without a server", async () => {
  const folder = temporaryFolder();
  const [backup, snapshot, other] = ["backup", "etcd.db", "other"].map((name) =>
    join(folder, name),
  );
  await rows("backup", backup);
  writeFileSync(snapshot, snapshotFrom(etcd.node.store));
  writeFileSync(other, "no backup");
  for (const file of [backup, snapshot]) {
    expect(parseJsonLines(await inProcess(["du", "r/", "--file", file]))).toEqual(CHILDREN);
  }
  for (const file of [other, join(folder, "missing")]) {
    const stderr = expect.stringContaining(file);
    expect(await inProcess(["du", "--file", file])).toMatchObject({ code: 3, stdout: "", stderr });
  }
});

test("du reads an encrypted backup with --identity", async () => {
  const folder = temporaryFolder();
  const [backup, keyFile] = [join(folder, "backup"), join(folder, "key.txt")];
  const identity = await generateIdentity();
  const encrypter = new Encrypter();
  encrypter.addRecipient(await identityToRecipient(identity));
  await rows("backup", backup);
  writeFileSync(backup, await encrypter.encrypt(readFileSync(backup)));
  writeFileSync(keyFile, identity);
  const result = await inProcess(["du", "r/", "--file", backup, "--identity", keyFile]);
  expect(parseJsonLines(result)).toEqual(CHILDREN);
});

test("top counts the requests of both APIs", async () => {
  await rows("get", "r/b/x/1", "-o", "json");
  const counts = { requests: 2, reads: 1, writes: 1, read_bytes: 307, written_bytes: 307 };
  const row = { prefix: "r/b/", ...counts, bytes: 614 };
  expect(await rows("top", "--by", "prefix")).toContainEqual(row);
  const clients = await rows("top", "--by", "client");
  expect(clients[0]).toMatchObject({ client: "127.0.0.1", user: null, writes: 5 });
  expect((await cli("top", "--by", "prefix", "-o", "table")).stdout).toMatch(/^r\/a\/ +2 /m);
});

test("a quota refuses writes on both APIs until it is deleted", async () => {
  await rows("quota", "set", "r/", "--each-child", "--bytes", "0.5KiB");
  await rows("quota", "set", "r/", "--keys", "8");
  expect(await rows("quota", "list")).toMatchObject([
    { prefix: "r/", each_child: false, max_keys: 8, max_bytes: null, keys: 4, used: 0.5 },
    { prefix: "r/", each_child: true, max_bytes: 512, bytes: 435, fullest: { prefix: "r/b/" } },
  ]);
  const message = expect.stringContaining('512 bytes for the prefix "r/b/"');
  expect(await put("r/b/2", 0)).toMatchObject({ code: 8, message });
  expect(await cli("put", "r/b/2", "v")).toMatchObject({ code: 3, stderr: message });
  expect(await rows("quota", "delete", "r/")).toEqual([{ prefix: "r/", deleted: 2 }]);
  expect((await cli("put", "r/b/2", "v")).code).toBe(0);
  expect((await cli("quota", "delete", "r/")).code).toBe(1);
});

test.for([
  ["quota", "set", "r/"],
  ["quota", "set", "r/", "--bytes", "much"],
  ["quota", "set", "r/", "--keys", "1.5"],
  ["du", "--depth", "0"],
  ["top", "--by", "key"],
])("%s %s is a usage error", async (args) => {
  expect(await cli(...args)).toMatchObject({ code: 2, stdout: "" });
});
