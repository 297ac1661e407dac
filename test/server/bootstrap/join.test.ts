/** Joining a cluster when some of the listed nodes have been removed. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { getGlobalDispatcher } from "undici";
import { afterEach, beforeEach, expect, test } from "vitest";
import { joinCluster } from "../../../src/server/bootstrap/join.ts";
import { OperatorError } from "../../../src/lib/operator-error.ts";
import type { Log } from "../../../src/server/process/log.ts";
import { type NodeDisk, openNodeDisk } from "../../../src/core/storage/disk.nodejs.ts";
import { Site } from "../../http/site.ts";
import { configWith } from "../config/configuration.ts";

const logged: string[] = [];
const record = (line: string) => logged.push(line);
const log = { info: record, debug: record, warn: record } as unknown as Log;

let path = "";
let disk: NodeDisk;
const cleanups: (() => Promise<void>)[] = [];
beforeEach(async () => {
  logged.length = 0;
  path = mkdtempSync(join(tmpdir(), "quorate-join-"));
  disk = await openNodeDisk({
    path,
    fail: (error) => {
      throw error;
    },
  });
});
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end();
  await disk.close();
  rmSync(path, { recursive: true });
});

/** The client URL of a node that was removed. */
async function removed(): Promise<string> {
  const site = new Site("n9");
  cleanups.push(() => site.close());
  site.gate.removed = "this node was removed from the cluster: stop it";
  return `http://127.0.0.1:${await site.listen()}`;
}

async function member(): Promise<string> {
  const { site, lab } = await Site.singleNode();
  cleanups.push(
    () => lab.close(),
    () => site.close(),
  );
  return `http://127.0.0.1:${await site.listen()}`;
}

function joinBy(...urls: readonly string[]) {
  const flags = { name: "n4", "data-dir": path, join: urls.join(",") };
  return joinCluster(disk, configWith(flags), {
    log,
    signal: AbortSignal.timeout(10_000),
    dispatcher: getGlobalDispatcher(),
    electionMs: 500,
  });
}

test("a removed node in --join is skipped, and the next one is used", async () => {
  const gone = await removed();
  const identity = await joinBy(gone, await member());
  expect(identity).toMatchObject({ cluster: "test", id: "n4", joined: false });
  expect(identity.bootstrap.learners).toEqual(["n4"]);
  expect(logged).toEqual([
    `cannot join through ${gone}: this node was removed from the cluster: stop it; trying again`,
  ]);
});

test("joining fails if all nodes in --join were removed", async () => {
  const urls = [await removed(), await removed()];
  await expect(joinBy(...urls)).rejects.toThrow(
    new OperatorError(
      `${urls.join(", ")} were all removed from the cluster: pass a current member to --join`,
    ),
  );
});

test("joining fails if the only node in --join was removed", async () => {
  const url = await removed();
  await expect(joinBy(url)).rejects.toThrow(
    new OperatorError(`${url} was removed from the cluster: pass a current member to --join`),
  );
});
