/**
 * Records how a release behaves at its limits: `node test/golden/make-limits.ts COMMIT CHECKOUT`.
 * The commit is one of releases.ts, and the checkout has its sources and packages.
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { KvStore } from "../../src/core/kv/store.ts";
import { must } from "../../src/lib/assert.ts";
import { NodeProcess } from "../support/node-process.ts";
import { until } from "../support/until.ts";
import { logsOf, outcomeOf } from "./limit-commands.ts";
import { commonLimits, quotaLimits, Requests } from "./limit-requests.ts";
import { fileOf, type Recorded, RELEASES } from "./releases.ts";

const [CLIENT, PEER] = ["127.0.0.1:11911", "127.0.0.1:11912"];
const QUOTA_BYTES = 64 * 1024;

const [commit = "", checkout = ""] = process.argv.slice(2);
const release = must(
  RELEASES.find((each) => each.commit === commit),
  "specify a commit from releases.ts and its checkout",
);
const folder = mkdtempSync(join(tmpdir(), "quorate-golden-"));
const node = new Requests(`http://${CLIENT}`);

/** Runs the release during `work`. It is killed, so that it takes no snapshot. */
async function serve(flags: readonly string[], work: () => Promise<void>) {
  const own = ["--name", "n1", "--data-dir", folder, "--client-listen", CLIENT];
  const cluster = ["--peer-listen", PEER, "--initial-cluster", `n1=http://${PEER}`];
  const program = join(checkout, "src", "main.ts");
  const args = ["serve", ...own, ...cluster, ...flags];
  const started = new NodeProcess(args, { program, standalone: true });
  try {
    const isReady = async () =>
      (await node.get("/v1/status").catch(() => null))?.["ready"] === true;
    await until("the node is ready", isReady, 60_000);
    await work();
    return await stateOfNode();
  } finally {
    await started.kill();
  }
}

async function stateOfNode(): Promise<Recorded["directory"]> {
  const status = await node.get("/v1/status");
  const { commands, chain } = status["digest"] as { commands: number; chain: string };
  return {
    commands,
    digest: chain,
    revision: Number(status["revision"]),
    compactRevision: Number(status["compact_revision"]),
    hash: String((await node.get("/v1/admin/hash"))["hash"]),
  };
}

try {
  let directory = await serve([], () => commonLimits(node, release));
  if (release.format > 1) {
    const flags = ["--quota-bytes", `${QUOTA_BYTES}`];
    directory = await serve(flags, () => quotaLimits(node, QUOTA_BYTES, release.format));
  }
  // The store was outside src/core up to version 0.3.0.
  const kv = existsSync(join(checkout, "src/core")) ? "src/core/kv" : "src/kv";
  const { KvStore: Store } = (await import(resolve(checkout, kv, "store.ts"))) as {
    readonly KvStore: typeof KvStore;
  };
  const generated = Object.entries(logsOf(release.format)).map(
    ([name, log]) => [name, outcomeOf(new Store(), log, release.format)] as const,
  );
  const recorded: Recorded = { directory, generated: Object.fromEntries(generated) };
  writeFileSync(fileOf(commit, "json"), `${JSON.stringify(recorded, null, 2)}\n`);
  // These files hold no data: the reserve file only keeps disk space free.
  const excluded = ["--exclude=lock-*", "--exclude=reserve*"];
  execFileSync("tar", ["-czf", fileOf(commit, "tar.gz"), ...excluded, "-C", folder, "."]);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
