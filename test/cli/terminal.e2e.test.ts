/** The output of commands at a terminal, and confirmation prompts. */
import { PassThrough } from "node:stream";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { isConfirmed } from "../../src/cli/arguments/input.ts";
import { printed } from "./run.ts";
import { CliFixture } from "./fixture.ts";

let fixture: CliFixture;
beforeAll(async () => {
  fixture = await CliFixture.start();
});
afterAll(() => fixture.end());

/** What a command shows at a terminal. */
async function shown(...args: string[]): Promise<string> {
  const { stdout, stderr } = await fixture.call(args, { terminal: true });
  expect(stderr).toBe("");
  return stdout;
}

test("key commands and status print text at a terminal", async () => {
  const { revision } = printed(await fixture.call(["put", "t/first", "1"]));
  const next = Number(revision) + 1;
  const set = `t/a is set: version 1, revision ${next}; it did not exist\n`;
  expect(await shown("put", "t/a", "blue", "--prev")).toBe(set);
  const again = `t/a is set: version 2, revision ${next + 1}; it was blue\n`;
  expect(await shown("put", "t/a", "line 1\nline 2", "--prev")).toBe(again);
  expect(await shown("get", "t/a")).toBe("line 1\nline 2\n");
  expect(await shown("get", "t/a", "--raw")).toBe("line 1\nline 2");
  expect(await shown("increment", "t/n", "42")).toBe("42\n");
  expect(await shown("list", "t/", "--count")).toBe("3\n");
  expect(await shown("list", "t/")).toBe(
    [
      "KEY      VALUE           VERSION  REVISION",
      `t/a      line 1\\nline 2  2        ${next + 1}`,
      `t/first  1               1        ${String(revision)}`,
      `t/n      42              1        ${next + 2}`,
      "",
    ].join("\n"),
  );
  expect(await shown("list", "", "--delimiter", "/", "--keys-only")).toBe("KEY\nt/\n");
  expect(await shown("del", "t/a")).toBe(
    `t/a is deleted: revision ${next + 3}\n` +
      `To undo it: quorate undo --exact t/a --change ${next + 3}\n`,
  );
  expect(await shown("del", "t/a")).toBe("there was no key t/a\n");
  expect(await shown("del", "--all", "--yes")).toBe(
    `2 keys deleted: revision ${next + 4}\n` +
      `To undo it: quorate undo --all-keys --change ${next + 4}\n`,
  );
  const empty = await fixture.call(["list"], { terminal: true });
  expect(empty).toMatchObject({ stdout: "", stderr: "quorate: there are no keys\n" });
  expect(await shown("status")).toMatch(/^ENDPOINT +NAME +ROLE +LEADER .*\n\S+ +n1 +leader +n1 /);
});

test("lease and txn commands print text at a terminal", async () => {
  const granted = await shown("lease", "grant", "90s");
  const [, id = ""] = /^lease (\d+) is granted: it expires in 90s\n$/.exec(granted) ?? [];
  await fixture.call(["put", "t/leased", "v", "--lease", id]);
  expect(await shown("lease", "get", id)).toMatch(
    /^lease \d+ expires in \S+ \(TTL 90s\)\n {2}t\/leased\n$/,
  );
  expect(await shown("lease", "renew", id)).toMatch(/^lease \d+ is renewed: it expires in \S+\n$/);
  expect(await shown("lease", "revoke", id)).toBe(`lease ${id} is revoked; keys deleted: 1\n`);
  const { stdout } = await fixture.call(["txn"], { input: "{}", terminal: true });
  expect(stdout).toMatch(/^\{\n {2}"succeeded": true,\n/);
});

test("escape sequences in stored keys and values are escaped at a terminal", async () => {
  const hostile = "t/\u001b]0;title\u0007";
  const escaped = "t/\\u001b]0;title\\u0007";
  const { id } = printed(await fixture.call(["lease", "grant", "90s"]));
  await fixture.call(["put", hostile, hostile, "--lease", String(id)]);
  expect(await shown("lease", "get", String(id))).toContain(`\n  ${escaped}\n`);
  expect(await shown("put", hostile, "", "--prev")).toContain(`; it was ${escaped}\n`);
  const holder = fixture.start(["lock", hostile, "--", "sh", "-c", "echo held; exec sleep 60"]);
  await holder.printed("held");
  expect(await shown("lock", "list")).toContain(`${escaped} is held by `);
  holder.signal("SIGTERM");
  await holder.ended;
});

test("watch prints one line per change at a terminal", async () => {
  const { revision } = printed(await fixture.call(["put", "t/w", "\u001b[2J"]));
  await fixture.call(["del", "t/w"]);
  const since = ["--since", String(Number(revision) - 1)];
  const running = fixture.start(["watch", "t/w", ...since, "--prev"], { terminal: true });
  await running.printed("delete");
  running.signal("SIGINT");
  const { stdout } = await running.ended;
  const [put = "", gone = ""] = stdout.split("\n").map((line) => line.trim());
  expect(put).toBe(`${String(revision)}  put     t/w  \\u001b[2J  (it was absent)`);
  expect(gone).toBe(`${Number(revision) + 1}  delete  t/w  (it was \\u001b[2J)`);
});

describe("a confirmation prompt", () => {
  test.each([
    ["y\n", true],
    ["YES\n", true],
    ["n\n", false],
    ["\n", false],
    ["yesterday\n", false],
    ["", false],
  ])("interprets the input %j as confirmed=%s", async (answer, expected) => {
    const [input, output] = [new PassThrough(), new PassThrough()];
    input.end(answer);
    expect(await isConfirmed("Delete all 3 keys?", { input, output })).toBe(expected);
    expect(String(output.read())).toBe("Delete all 3 keys? [y/N] ");
  });
});
