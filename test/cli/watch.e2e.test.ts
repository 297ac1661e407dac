/** `quorate watch` against three nodes. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { deadUrls } from "../client/fixtures.ts";
import { printed } from "./run.ts";
import { CliFixture } from "./fixture.ts";

let fixture: CliFixture;
beforeAll(async () => {
  fixture = await CliFixture.start({ size: 3 });
});
afterAll(() => fixture.end());

/** Sets a key, and returns the revision of the write. */
async function put(key: string, value: string, ...flags: string[]): Promise<number> {
  const result = await fixture.call(["put", key, value, ...flags]);
  return Number(printed(result)["revision"]);
}

function lines(text: string): Record<string, unknown>[] {
  const whole = text.split("\n").slice(0, -1);
  return whole.map((line) => JSON.parse(line) as Record<string, unknown>);
}

test("--initial prints existing keys and then changes, and Ctrl-C exits with 130", async () => {
  const revision = await put("w1/a", "1");
  const running = fixture.start(["watch", "--prefix", "w1/", "--initial", "--prev"]);
  await running.printed("synced");
  const next = await put("w1/a", "2");
  await fixture.call(["del", "w1/a"]);
  await running.printed("delete");
  running.signal("SIGINT");
  const { code, stdout, stderr } = await running.ended;
  expect({ code, stderr }).toEqual({ code: 130, stderr: "" });
  const first = { key: "w1/a", value: "1", version: 1, revision };
  const second = { key: "w1/a", value: "2", version: 2, revision: next };
  expect(lines(stdout)).toEqual([
    { event: "put", ...first, prev: null },
    { event: "synced", revision: expect.any(Number) as number },
    { event: "put", ...second, prev: first },
    { event: "delete", key: "w1/a", revision: next + 1, prev: second },
  ]);
});

test.each(["json", "raw", "table"])(
  "a change reaches a pipe as %s before the next one is made",
  async (format) => {
    const key = `at-once/${format}`;
    const since = String(await put(key, "start"));
    const running = fixture.start(["watch", key, "--since", since, "--output", format]);
    for (const value of ["first", "second", "third"]) {
      await put(key, value);
      await running.printed(value);
    }
    // A killed process cannot write what it has held back.
    running.signal("SIGKILL");
    expect((await running.ended).stdout).toMatch(/^.*first.*\n.*second.*\n.*third.*\n$/);
  },
);

test("SIGTERM ends a watch whose output pipe is full", async () => {
  await fixture.call(["put", "w0", "-"], { input: "x".repeat(900_000) });
  const running = fixture.start(["watch", "w0", "--initial"]);
  await running.stopReading();
  running.signal("SIGTERM");
  expect((await running.ended).code).toBe(143);
});

test("filters by key and --events, and starts after --since", async () => {
  const revision = await put("w2", "1", "--ttl", "500ms");
  await put("w2/other", "1");
  const since = ["--since", String(revision - 1)];
  const running = fixture.start(["watch", "w2", ...since, "--events", "delete,expire"]);
  await running.printed("expire");
  running.signal("SIGTERM");
  const { code, stdout } = await running.ended;
  expect(lines(stdout)).toMatchObject([{ event: "expire", key: "w2" }]);
  expect(code).toBe(143);
});

test("runs the program for each change in order, with the change in its environment", async () => {
  const since = (await put("w3/a", "1")) - 1;
  const second = await put("w3/b", "x\ny");
  await fixture.call(["del", "w3/a"]);
  const script = 'echo "$QUORATE_EVENT $QUORATE_KEY=${QUORATE_VALUE-none} $QUORATE_REVISION"';
  const flags = ["--prefix", "w3/", "--since", String(since)];
  const running = fixture.start(["watch", ...flags, "--", "sh", "-c", script]);
  await running.printed("delete");
  running.signal("SIGINT");
  const { code, stdout } = await running.ended;
  expect(stdout).toBe(
    `put w3/a=1 ${since + 1}\nput w3/b=x\ny ${second}\ndelete w3/a=none ${second + 1}\n`,
  );
  expect(code).toBe(130);
});

test("the program inherits the endpoints in QUORATE_ENDPOINTS", async () => {
  const revision = await put("w4", "seen");
  const flags = ["watch", "w4", "--since", String(revision - 1), "--", "sh", "-c"];
  const result = await fixture.run([...flags, 'echo "$QUORATE_ENDPOINTS"; exit 1']);
  expect(result.stdout).toBe(`${fixture.endpoints}\n`);
});

test("exits with a failed program's exit code, and prints how to resume", async () => {
  const revision = await put("w5", "1");
  const flags = ["watch", "w5", "--since", String(revision - 1), "--", "sh", "-c", "exit 7"];
  expect(await fixture.run(flags)).toEqual({
    code: 7,
    stdout: "",
    stderr: `quorate: the program exited with 7 for w5: resume with --since ${revision - 1}\n`,
  });
});

test("suggests --initial only if the program fails on an initial key", async () => {
  await put("w10/b", "1");
  const revision = await put("w10/a", "1");
  const flags = ["watch", "--prefix", "w10/", "--initial", "--", "sh", "-c"];
  // Initial keys arrive in key order, so --since would skip b, which is older than a.
  const first = await fixture.run([...flags, "exit 7"]);
  expect(first).toMatchObject({ code: 7 });
  const expected = "quorate: the program exited with 7 for w10/a: start again with --initial\n";
  expect(first.stderr).toBe(expected);
  const script = 'test "$QUORATE_VALUE" = 1 && echo "$QUORATE_KEY"';
  const running = fixture.start([...flags, script]);
  await running.printed("w10/b");
  await put("w10/b", "2");
  const { code, stderr } = await running.ended;
  expect(stderr).toBe(
    `quorate: the program exited with 1 for w10/b: resume with --since ${revision}\n`,
  );
  expect(code).toBe(1);
});

test("exits with 0 at the next change after standard output is closed", async () => {
  await put("w7", "1");
  const running = fixture.start(["watch", "w7", "--initial"]);
  await running.printed("synced");
  running.closeOutput();
  await put("w7", "2");
  expect(await running.ended).toMatchObject({ code: 0, stderr: "" });
});

test("exits with 3 if no node is reachable", async () => {
  const flags = ["watch", "w8", "--timeout", "1s", "--endpoints", ...(await deadUrls(1))];
  const { code, stderr } = await fixture.run(flags);
  expect(stderr).toContain("ECONNREFUSED");
  expect(code).toBe(3);
});

test("no change is missed or duplicated when the watched node is killed", async () => {
  const [first] = fixture.cluster.members;
  await put("w9/0", "v");
  const running = fixture.start(["watch", "--prefix", "w9/", "--initial"]);
  await running.printed("synced");
  await put("w9/1", "v");
  await running.printed("w9/1");
  await first?.kill();
  for (const key of ["w9/2", "w9/3"]) await put(key, "v");
  await running.printed("w9/3");
  first?.start();
  await fixture.cluster.ready();
  running.signal("SIGINT");
  const { stdout } = await running.ended;
  const keys = lines(stdout).flatMap(({ key }) => (key === undefined ? [] : [key]));
  expect(keys).toEqual(["w9/0", "w9/1", "w9/2", "w9/3"]);
});
