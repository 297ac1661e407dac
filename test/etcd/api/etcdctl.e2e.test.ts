/** Runs etcdctl 3.4 or later against a cluster. On Debian: `apt-get install etcd-client`. */
import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { Cluster } from "../../support/cluster.ts";
import { startWithStableLeader } from "../../support/stable-leader.ts";

const isMissing = spawnSync("etcdctl", ["version"]).error !== undefined;

describe.skipIf(isMissing)(`etcdctl${isMissing ? ": it is missing" : ""}`, () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await Cluster.start({ stopped: true });
    // etcdctl does not retry a write that fails during an election.
    await startWithStableLeader(cluster);
  });
  afterAll(() => cluster[Symbol.asyncDispose]());

  /** Omits `http://`, which etcdctl 3.4 would send as part of the host name. */
  const hosts = () => cluster.members.map(({ url }) => new URL(url).host);
  const run = async (endpoints: readonly string[], ...args: readonly string[]) => {
    const env = { ...process.env, ETCDCTL_API: "3" };
    const timeouts = ["--dial-timeout=15s", "--command-timeout=15s"];
    const all = ["--endpoints", endpoints.join(","), ...timeouts, ...args];
    const { stdout } = await promisify(execFile)("etcdctl", all, { env, timeout: 20_000 });
    return stdout;
  };
  const etcdctl = (...args: readonly string[]) => run(hosts(), ...args);

  test("writes, reads, lists and deletes", async () => {
    expect(await etcdctl("put", "color/sky", "blue")).toBe("OK\n");
    expect(await etcdctl("put", "color/leaf", "green")).toBe("OK\n");
    expect(await etcdctl("get", "--prefix", "color/")).toBe("color/leaf\ngreen\ncolor/sky\nblue\n");
    expect(await etcdctl("del", "--prefix", "color/")).toBe("2\n");
  });

  test("grants, inspects, renews and revokes a lease", async () => {
    const [, id = ""] = (await etcdctl("lease", "grant", "60")).split(" ");
    await etcdctl("put", "--lease", id, "with/lease", "x");
    expect(await etcdctl("lease", "timetolive", "--keys", id)).toContain("with/lease");
    expect(await etcdctl("lease", "keep-alive", "--once", id)).toContain("keepalived with TTL(60)");
    expect(await etcdctl("lease", "revoke", id)).toBe(`lease ${id} revoked\n`);
    expect(await etcdctl("get", "with/lease")).toBe("");
  });

  test("runs a program under a lock", async () => {
    expect(await etcdctl("lock", "deploy", "--", "echo", "mine")).toContain("mine\n");
  });

  test("watches from a revision", async () => {
    const json = await etcdctl("put", "w", "1", "-w", "json");
    const { revision } = (JSON.parse(json) as { header: { revision: number } }).header;
    const echo = ["--", "sh", "-c", 'echo "$ETCD_WATCH_VALUE"; kill $PPID'];
    const ended = etcdctl("watch", "w", "--rev", String(revision), ...echo);
    // The watch runs until its command kills etcdctl.
    const { stdout } = await ended.then(
      () => ({ stdout: "" }),
      (error: { stdout: string }) => error,
    );
    expect(stdout).toContain('PUT\nw\n1\n"1"\n');
  });

  test("shows the members and their health, and takes a snapshot", async () => {
    expect(await etcdctl("member", "list")).toMatch(/(\w+, started, n\d, http.*\n){3}/);
    expect(await etcdctl("endpoint", "status", "-w", "json")).toContain('"leader":');
    await expect(etcdctl("endpoint", "health")).resolves.toBeDefined();
    const folder = mkdtempSync(join(tmpdir(), "quorate-etcdctl-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const file = join(folder, "backup");
    const saved = await run(hosts().slice(0, 1), "snapshot", "save", file);
    expect(saved).toContain("Snapshot saved");
  });
});
