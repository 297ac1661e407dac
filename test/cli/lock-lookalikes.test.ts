/** `undo`, `push` and `pull` tell the keys of locks from other keys by the same rule. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { CliFixture } from "./fixture.ts";
import { jsonLines, revisionOf } from "./folders/files.ts";
import type { Result } from "./run.ts";

let cli: CliFixture;

beforeAll(async () => {
  cli = await CliFixture.start();
});
afterAll(() => cli.end());

async function post(path: string, body: object): Promise<Record<string, string>> {
  const headers = { "content-type": "application/json" };
  const request = { method: "POST", headers, body: JSON.stringify(body) };
  const response = await fetch(`${cli.endpoints}${path}`, request);
  expect(response.ok).toBe(true);
  return (await response.json()) as Record<string, string>;
}

const exists = async (key: string) => (await cli.call(["get", key])).code === 0;

function outcomeOf({ code, stdout }: Result) {
  const reasons = jsonLines(stdout).flatMap(({ reason }) => reason ?? []);
  return { code, reasons };
}

const KEY = { code: 0, reasons: [] };
const LOCK = { code: 0, reasons: ["lock"] };
const DOUBTFUL = { code: 6, reasons: ["maybe_lock"] };

/** A lease of 0 lets the etcd API choose the ID. */
describe.for([
  { title: "a numbered key", lease: "1", value: "10.0.0.1", expected: KEY },
  { title: "a numbered key without a value", lease: "2", value: "", expected: DOUBTFUL },
  { title: "the key a with the lease 10", lease: "10", value: "up", expected: DOUBTFUL },
  { title: "the key 10 with the lease 16", lease: "16", value: "up", expected: DOUBTFUL },
  { title: "an election with the lease 1000", lease: "1000", value: "me", expected: LOCK },
  { title: "a lock with a generated lease", lease: "0", value: "", expected: LOCK },
  { title: "an election with a generated lease", lease: "0", value: "me", expected: LOCK },
  {
    title: "an election whose long ID has no letter",
    lease: String(0x6943_1234_5678_9012n),
    value: "me",
    expected: LOCK,
  },
])("$title", ({ lease: wanted, value, expected }) => {
  const isKey = expected === KEY;
  let [prefix, name, lease, before] = ["", "", "", 0];

  /** A campaign writes the same key as a put with that name and lease. */
  async function create(): Promise<void> {
    await post("/v3/election/campaign", { name: btoa(`${prefix}q`), lease, value: btoa(value) });
  }

  beforeAll(async () => {
    ({ ID: lease } = await post("/v3/lease/grant", { ID: wanted, TTL: 600 }));
    [prefix, name] = [`of${lease}/`, `q/${BigInt(lease).toString(16)}`];
    await cli.call(["put", `${prefix}other`, "1"]);
    before = await revisionOf(cli);
  });

  const undo = (to: number) => cli.call(["undo", prefix, "--to", String(to), "--yes"]);

  test("in an undo of its creation", async () => {
    await create();
    expect(outcomeOf(await undo(before))).toEqual(expected);
    expect(await exists(prefix + name)).toBe(!isKey);
  });

  test("in an undo of its deletion", async () => {
    await create();
    const revision = await revisionOf(cli);
    await cli.call(["del", prefix + name]);
    expect(outcomeOf(await undo(revision))).toEqual(expected);
    expect(await exists(prefix + name)).toBe(isKey);
  });

  test("in a pull", async () => {
    await create();
    const folder = temporaryFolder();
    expect(outcomeOf(await cli.call(["pull", prefix, folder]))).toEqual(expected);
    expect(existsSync(join(folder, name))).toBe(isKey);
  });

  test("in a push with --delete", async () => {
    await create();
    const folder = temporaryFolder();
    writeFileSync(join(folder, "other"), "1");
    const result = await cli.call(["push", folder, prefix, "--delete", "--yes"]);
    expect(outcomeOf(result)).toEqual(expected);
    expect(await exists(prefix + name)).toBe(!isKey);
  });
});
