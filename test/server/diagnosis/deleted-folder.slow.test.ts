/** The table's rows for a converted directory without `member/quorate`. They need real folders. */
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { inspect } from "../../../src/server/bootstrap/inspect.ts";
import { recover } from "../../../src/server/offline/recover.ts";
import { hashesIn, migratedDirectory, NODE, prepare } from "../bootstrap/member-dirs.ts";

const GONE = /member\/quorate is missing/;

describe.each([
  ["member/quorate", /^quorate$/],
  ["the files in member/quorate", /^quorate\//],
  ["all files in member/quorate but layout.json", /^quorate\/(?!layout)/],
  ["member/quorate and the guard", /^(quorate|snap)$/],
  ["member/quorate and member/etcd", /^(quorate|etcd)$/],
])("without %s", (what, deleted) => {
  async function directory() {
    const dataDir = await migratedDirectory();
    const member = join(dataDir, "member");
    for (const name of readdirSync(member, { recursive: true }))
      if (deleted.test(name)) rmSync(join(member, name), { recursive: true });
    return dataDir;
  }

  test("a lone node, inspect and recover report the loss, and change nothing", async () => {
    const dataDir = await directory();
    const before = hashesIn(dataDir);
    const { message = "it starts" } = await prepare(dataDir).catch((error) => error);
    expect(message).toMatch(GONE);
    expect(message.includes("member/etcd")).toBe(!what.includes("member/etcd"));
    expect(() => inspect(dataDir)).toThrow(message);
    await expect(recover({ ...NODE, dataDir })).rejects.toThrow(message);
    expect(hashesIn(dataDir)).toEqual(before);
  });

  test("a node that joins warns", async () => {
    const warnings = [];
    expect((await prepare(await directory(), { joins: true, warnings })).action).toBe("join");
    expect(warnings).toEqual([expect.stringMatching(GONE)]);
  });
});
