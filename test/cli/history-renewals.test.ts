/** The table of `quorate history` leaves out renewals of locks, also with `--from`. */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { call } from "../support/client.ts";
import { CliFixture } from "./fixture.ts";

const NOTE = "quorate: renewals of locks are left out: --prefix locks/ shows them\n";
/** The changes that are no renewals, in order. */
const VISIBLE = [
  "put locks/job/web-1  web-1",
  "put billing/rate  0.19",
  "delete billing/rate",
  "put locks/plain/note  same",
  "put locks/plain/note  same",
  "put locks/edited/ann  old",
  "put locks/edited/ann  new",
  "put locks/edited/ann  new",
  "put locks/edited/ann  new",
  "put locks/shallow  same",
  "put locks/shallow  same",
  "put session/a/b  same",
  "put session/a/b  same",
  "put mixed  v",
];
const RENEWALS = 9 + 1 + 1 + 120;

let cli: CliFixture;
const api = async (method: string, path: string, body?: object) =>
  (await call(cli.endpoints + path, { method, body })).body;
const put = (key: string, value: string, ttl?: number) =>
  api("PUT", `/v1/kv/${key}`, { value, ttl });

let renew: () => Promise<unknown>;

beforeAll(async () => {
  cli = await CliFixture.start();
  const { token } = await api("POST", "/v1/locks/job", { owner: "web-1", ttl: 600 });
  renew = () => api("PUT", "/v1/locks/job", { token, ttl: 600 });
  await put("billing/rate", "0.19");
  await api("DELETE", "/v1/kv?prefix=billing/");
  for (const [key, value, ttl] of [
    ["locks/plain/note", "same"],
    ["locks/plain/note", "same"],
    ["locks/edited/ann", "old", 600],
    ["locks/edited/ann", "new", 600],
    // These two remove the lease and add one.
    ["locks/edited/ann", "new"],
    ["locks/edited/ann", "new", 600],
    ["locks/shallow", "same", 600],
    ["locks/shallow", "same", 600],
    ["session/a/b", "same", 600],
  ] as const) {
    await put(key, value, ttl);
    await renew();
  }
  await put("session/a/b", "same", 600);
  await renew();
  const renewal = { key: "locks/job/web-1", value: "web-1", ttl: 600 };
  await api("POST", "/v1/txn", {
    success: [{ put: renewal }, { put: { key: "mixed", value: "v" } }],
  });
  for (let count = 0; count < 120; count++) await renew();
});
afterAll(() => cli.end());

describe.each(["the cluster", "a backup"])("from %s", (source) => {
  async function history(...args: string[]) {
    const file = join(temporaryFolder(), "all.backup");
    const from = source === "a backup" ? ["--from", file] : [];
    if (from.length > 0) await cli.call(["backup", file]);
    const { code, stdout, stderr } = await cli.call(["history", "-o", "table", ...from, ...args]);
    expect(code, stderr).toBe(0);
    const lines = stdout.split("\n").filter(Boolean);
    const rows = lines.map((line) => line.replace(/^\S+ +\d+ {2}(\w+) +/, "$1 "));
    return { rows, saysSo: stderr.includes(NOTE) };
  }

  test("the table has every change but the renewals, and says so", async () => {
    expect(await history("--prefix", "")).toEqual({ rows: VISIBLE, saysSo: true });
    const { rows } = await history("--prefix", "", "--diff");
    expect(rows.filter((row) => row === "put locks/job/web-1")).toHaveLength(1);
  });

  test("--limit counts only the changes that are shown", async () => {
    expect(await history("--prefix", "", "--limit", "3")).toEqual({
      rows: VISIBLE.slice(-3),
      saysSo: true,
    });
    expect(await history("--prefix", "", "--since", "4", "--limit", "3")).toEqual({
      rows: VISIBLE.slice(3, 6),
      saysSo: true,
    });
  });

  test("a period without renewals has no note", async () => {
    expect(await history("--prefix", "", "--to", "4")).toEqual({
      rows: VISIBLE.slice(0, 3),
      saysSo: false,
    });
  });

  test.each([
    "--prefix locks",
    "--prefix locks/",
    "--prefix locks/job/",
    "locks/job/web-1",
    "--prefix= -o json",
    "--prefix= -o raw",
  ])("%s has the renewals", async (line) => {
    const { rows, saysSo } = await history(...line.split(" "));
    expect(rows.filter((row) => row.includes("locks/job/web-1"))).toHaveLength(1 + RENEWALS);
    expect(saysSo).toBe(false);
  });
});

test("only the put whose previous value is compacted stays in the table", async () => {
  const { revision } = await api("GET", "/v1/history");
  await api("POST", "/v1/admin/compact", { revision: revision - 5 });
  const file = join(temporaryFolder(), "compacted.backup");
  await cli.call(["backup", file]);
  for (const from of [[], ["--from", file]]) {
    const { stdout, stderr } = await cli.call(["history", "--prefix=", "-o", "table", ...from]);
    expect(stdout).toMatch(new RegExp(`^\\S+ +${revision - 5} {2}put +locks/job/web-1 .*\n$`));
    expect(stderr).toContain(NOTE);
  }
});
