/**
 * Records data directories of an etcd that serves the v2 API, before and after a write to that API.
 * Run it with etcd 3.4 or 3.5 on the PATH: node test/etcd/files/make-v2-fixture.ts
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync } from "node:zlib";
import { Members, packFolder } from "./members.ts";

const ETCD = ["etcd", "--enable-v2", "--snapshot-count=3"];

const members = await Members.of(1);
try {
  const clients = await members.startAll(ETCD);
  for (const key of "abcdefgh") await clients.put(key, "v3");
  await members.stop(0);
  const unused = packFolder(members.dataDir(0));
  await members.startAll(ETCD);
  const body = new URLSearchParams({ value: "v2" });
  await fetch(`${members.url(0)}/v2/keys/network/config`, { method: "PUT", body });
  await members.stop(0);
  const folders = JSON.stringify({ unused, used: packFolder(members.dataDir(0)) });
  writeFileSync(join(import.meta.dirname, "fixtures/v2-api.json.br"), brotliCompressSync(folders));
} finally {
  await members.close();
}
