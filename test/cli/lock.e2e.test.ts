/** `quorate lock` and `quorate lease` against a running node. */
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { lockAndRun } from "../../src/cli/commands/lock.ts";
import { Output } from "../../src/cli/output/output.ts";
import { QuorateClient } from "../../src/client/index.ts";
import { until } from "../support/until.ts";
import { parseJsonLines, PROGRAM, printed } from "./run.ts";
import { CliFixture } from "./fixture.ts";

let fixture: CliFixture;
let folder = "";
beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "quorate-lock-"));
  fixture = await CliFixture.start();
});
afterAll(async () => {
  await fixture.end();
  rmSync(folder, { recursive: true });
});

/** Returns the number of holders and waiters of a lock. */
async function countOf(name: string): Promise<unknown> {
  return printed(await fixture.call(["list", `locks/${name}/`, "--count"]))["count"];
}

describe("lock", () => {
  test("runs the program with a fencing token, and releases the lock", async () => {
    const script = 'echo "$QUORATE_LOCK_TOKEN $QUORATE_LOCK_KEY"';
    const one = await fixture.run(["lock", "l1", "--", "sh", "-c", script]);
    expect(one).toMatchObject({ code: 0, stderr: "" });
    expect(one.stdout).toMatch(/^\d+ locks\/l1\/\S+\n$/);
    expect(await countOf("l1")).toBe(0);
    const two = await fixture.run(["lock", "l1", "--", "sh", "-c", script]);
    expect(Number.parseInt(two.stdout, 10)).toBeGreaterThan(Number.parseInt(one.stdout, 10));
  });

  test.each([
    ["exit 7", 7],
    ["kill -KILL $$", 137],
    ["exit 0", 0],
  ])("propagates the exit code of %j as %d", async (script, expected) => {
    const { code, stderr } = await fixture.run(["lock", "l2", "--", "sh", "-c", script]);
    expect({ code, stderr }).toEqual({ code: expected, stderr: "" });
  });

  test("`lock list` lists locks, but `lock list -- cmd` acquires a lock named list", async () => {
    const nested = `"${process.execPath}" "${PROGRAM}" lock list`;
    const { stdout, stderr } = await fixture.run(["lock", "list", "--", "sh", "-c", nested]);
    const token = expect.any(Number) as number;
    expect({ locks: JSON.parse(stdout) as unknown, stderr }).toEqual({
      locks: {
        name: "list",
        owner: expect.stringMatching(/^\S+@\S+:\d+ /),
        token,
        waiting: 0,
        since: expect.any(String),
      },
      stderr: "",
    });
    expect(parseJsonLines(await fixture.run(["lock", "list"]))).toEqual([]);
  });

  test("lock list shows the --owner without its unique suffix", async () => {
    const nested = [process.execPath, PROGRAM, "lock", "list", "-o", "table"];
    const { stdout } = await fixture.run(["lock", "named", "--owner", "job 42", "--", ...nested]);
    expect(stdout).toMatch(/^named is held by job 42 since 20\S+Z; 0 waiting\n$/);
  });

  test("exits with 127 for a missing program, and 126 for one that is not executable", async () => {
    const missing = await fixture.run(["lock", "l3", "--", "no-such-program"]);
    expect(missing).toMatchObject({ code: 127 });
    expect(missing.stderr).toBe("quorate: no-such-program: command not found; check PATH\n");
    expect(await fixture.run(["lock", "l3", "--", folder])).toMatchObject({ code: 126 });
    expect(await countOf("l3")).toBe(0);
  });

  test("concurrent commands run their programs one at a time", async () => {
    const file = join(folder, "turns");
    const script = `echo in >> ${file}; sleep 0.5; echo out >> ${file}`;
    const both = [1, 2].map(() => fixture.run(["lock", "l4", "--", "sh", "-c", script]));
    for (const { code } of await Promise.all(both)) expect(code).toBe(0);
    expect(readFileSync(file, "utf8")).toBe("in\nout\nin\nout\n");
  });

  test("exits with 1 without running the program if the lock is held", async () => {
    const holder = fixture.start(["lock", "l5", "--", "sh", "-c", "echo held; exec sleep 60"]);
    await holder.printed("held");
    const { code, stdout, stderr } = await fixture.run(["lock", "l5", "--wait", "0s", "--", "pwd"]);
    expect({ code, stdout }).toEqual({ code: 1, stdout: "" });
    expect(stderr).toContain('the lock "l5" is held by another owner; wait longer with --wait');
    // An interrupted waiter must remove its key from the queue.
    const waiter = fixture.start(["lock", "l5", "--wait", "forever", "--", "pwd"]);
    await until("the lock has a waiter", async () => (await countOf("l5")) === 2);
    waiter.signal("SIGINT");
    expect(await waiter.ended).toMatchObject({ code: 130, stdout: "" });
    await until("the waiter has left", async () => (await countOf("l5")) === 1);
    holder.signal("SIGTERM");
    expect((await holder.ended).code).toBe(143);
    expect(await countOf("l5")).toBe(0);
  });

  test.each([
    ["SIGINT", "INT"],
    ["SIGTERM", "TERM"],
    ["SIGHUP", "HUP"],
    ["SIGQUIT", "QUIT"],
  ] as const)(
    "forwards %s to the program, and releases the lock when it exits",
    async (name, trap) => {
      const script = `trap 'echo caught; exit 9' ${trap}; echo on; while :; do sleep 0.05; done`;
      const running = fixture.start(["lock", "l6", "--", "sh", "-c", script]);
      await running.printed("on\n");
      running.signal(name);
      expect(await running.ended).toMatchObject({ code: 9, stdout: "on\ncaught\n" });
      expect(await countOf("l6")).toBe(0);
    },
  );

  test("terminates the program and exits with 5 if the lock is lost", async () => {
    const script = "trap 'echo told; exit 0' TERM; sleep 300 & echo on; wait";
    const flags = ["--ttl", "2s"];
    const running = fixture.start(["lock", "l7", ...flags, "--", "sh", "-c", script]);
    await running.printed("on\n");
    await fixture.call(["del", "--prefix", "locks/l7/"]);
    const { code, stdout, stderr } = await running.ended;
    expect(stdout).toBe("on\ntold\n");
    expect(stderr).toMatch(/^quorate: the lock "l7" may be lost: .*left partial work\n$/);
    expect(code).toBe(5);
  });

  test("exits with 5 if the lock expires while the event loop is blocked", async () => {
    const file = join(folder, "runs");
    const client = new QuorateClient({ endpoints: [fixture.endpoints] });
    onTestFinished(() => client.close());
    const session = {
      client,
      access: { endpoints: [fixture.endpoints], timeoutMs: 5_000 },
      environment: {},
      output: new Output(process.stdout),
      warn: () => {},
    };
    const blockEventLoop = (ms: number) => {
      for (const end = performance.now() + ms; performance.now() < end; );
    };
    // The event loop handles socket reads first, then the child's exit, and then timers.
    const server = createServer((socket) => socket.once("data", () => blockEventLoop(3_500)));
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
    await once(socket, "connect");
    const words = ["sh", "-c", `echo > ${file}; while [ -e ${file} ]; do sleep 0.05; done`];
    const running = lockAndRun(session, { name: "l10", words }, { ttl: 3_000, wait: 0 });
    const ended = running.catch((error: unknown) => error);
    await until("the program runs", () => existsSync(file));
    socket.write("go");
    rmSync(file);
    blockEventLoop(500);
    expect(await ended).toMatchObject({
      exitCode: 5,
      message: expect.stringMatching(/may be lost: .*partial work$/) as string,
    });
    socket.destroy();
    server.close();
  });

  test("kills a program that ignores SIGTERM after the lock is lost", async () => {
    const script = "trap '' TERM; echo on; while :; do sleep 0.05; done";
    const flags = ["--ttl", "2s"];
    const running = fixture.start(["lock", "l8", ...flags, "--", "sh", "-c", script]);
    await running.printed("on\n");
    await fixture.call(["del", "--prefix", "locks/l8/"]);
    expect((await running.ended).code).toBe(5);
  });

  test("the fencing token guards a transaction, as in the --help example", async () => {
    const guarded = `quorate() { ${process.execPath} ${PROGRAM} "$@"; }; quorate txn << END
      {"compare": [{"key": "$QUORATE_LOCK_KEY", "create_revision": $QUORATE_LOCK_TOKEN}],
       "success": [{"put": {"key": "deployed", "value": "v2"}}]}\nEND`;
    const result = await fixture.run(["lock", "l9", "--", "sh", "-c", guarded]);
    expect(printed(result)).toMatchObject({ succeeded: true });
  });
});

describe("lease", () => {
  test("a lease can be granted, attached, shown, renewed, and revoked with its key", async () => {
    const granted = printed(await fixture.call(["lease", "grant", "1m"]));
    const id = String(granted["id"]);
    expect(granted).toMatchObject({ ttl_ms: 60_000 });
    await fixture.call(["put", "leased", "v", "--lease", id]);
    expect(printed(await fixture.call(["get", "leased"]))).toMatchObject({ lease: granted["id"] });
    const shown = printed(await fixture.run(["lease", "get", id]));
    expect(shown).toMatchObject({ id: granted["id"], ttl_ms: 60_000, keys: ["leased"] });
    expect(shown["left_ms"]).toBeLessThan(60_000);
    // Retried, because the response's remaining TTL already excludes the renewal's commit time.
    await until("a renewal extends the lease", async () => {
      const renewed = printed(await fixture.call(["lease", "renew", id]));
      return Number(renewed["left_ms"]) > Number(shown["left_ms"]);
    });
    const revoked = printed(await fixture.call(["lease", "revoke", id]));
    expect(revoked).toMatchObject({ id: granted["id"], deleted: 1 });
    expect((await fixture.call(["get", "leased"])).code).toBe(1);
  });

  test("an ID as large as those of etcd is not rounded", async () => {
    const id = "7587891234567890123";
    const body = JSON.stringify({ ID: id, TTL: 60 });
    await fetch(`${fixture.cluster.members[0]?.url}/v3/lease/grant`, { method: "POST", body });
    expect((await fixture.call(["put", "imported", "v", "--lease", id])).code).toBe(0);
    const run = async (name: string) => printed(await fixture.call(["lease", name, id]));
    expect(await run("get")).toMatchObject({ id, keys: ["imported"] });
    expect(await run("renew")).toMatchObject({ id });
    expect(await run("revoke")).toMatchObject({ id, deleted: 1 });
    expect((await fixture.call(["lease", "get", String(2n ** 64n)])).code).toBe(2);
  });

  test.each(["renew", "revoke", "get", "keep-alive"])(
    "%s of a missing lease exits with 1",
    async (name) => {
      const { code, stdout, stderr } = await fixture.call(["lease", name, "999999"]);
      expect(stderr).toMatch(/^quorate: LEASE_NOT_FOUND: .*grant a new one.*\n$/);
      expect({ code, stdout }).toEqual({ code: 1, stdout: "" });
    },
  );

  test("keep-alive renews until Ctrl-C, and exits with 1 if the lease is revoked", async () => {
    // The lease must outlast the start of the process, which can take long on a busy machine.
    const { id, running } = await until("a lease is kept alive", async () => {
      const { id } = printed(await fixture.call(["lease", "grant", "5s"]));
      const running = fixture.start(["lease", "keep-alive", String(id)]);
      await until(
        "keep-alive renews or fails",
        () => running.stdout !== "" || running.stderr !== "",
      );
      return running.stdout.includes("ttl_ms") && { id, running };
    });
    const begun = performance.now();
    await until("the original TTL has passed", () => performance.now() - begun > 5_500);
    expect((await fixture.call(["lease", "get", String(id)])).code).toBe(0);
    running.signal("SIGINT");
    expect(await running.ended).toMatchObject({ code: 130, stderr: "" });
    const again = printed(await fixture.call(["lease", "grant", "30s"]));
    const other = fixture.start(["lease", "keep-alive", String(again["id"])]);
    await other.printed("ttl_ms");
    await fixture.call(["lease", "revoke", String(again["id"])]);
    const { code, stderr } = await other.ended;
    expect(stderr).toContain("LEASE_NOT_FOUND");
    expect(code).toBe(1);
    expect(parseJsonLines({ code: 0, stdout: other.stdout, stderr: "" })).toHaveLength(1);
  });
});
