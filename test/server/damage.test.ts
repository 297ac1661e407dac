/** Recovery after a peer reveals that the data directory was rolled back. */
import { beforeEach, expect, test, vi } from "vitest";
import { readIdentity } from "../../src/core/driver/identity.ts";
import type { OpenNode } from "../../src/core/driver/open-node.ts";
import {
  beginRecovery,
  unrecoverableError,
  endRecovery,
  revealsDataLoss,
} from "../../src/server/damage.ts";
import type { Log } from "../../src/server/process/log.ts";
import { LocalIdentity } from "../../src/server/bootstrap/local-identity.ts";
import type { KvResult } from "../../src/core/kv/store.ts";
import { configurationOf } from "../../src/core/raft/membership.ts";
import type { RaftStatus } from "../../src/core/raft/status.ts";
import type { NodeId } from "../../src/core/raft/types.ts";
import { openRig } from "../core/storage/fixtures.ts";

const logged: string[] = [];
const record = (line: string) => logged.push(line);
const log = { info: record, error: record, warn: record, fatal: record } as unknown as Log;
const config = { dataDir: "data" };
const peerRegistry = { all: null };

beforeEach(() => {
  logged.length = 0;
  vi.restoreAllMocks();
  vi.spyOn(process, "exit").mockImplementation(() => {
    throw new Error("ended");
  });
});

/** Creates node n1, whose identity records `voters` voters, and whose log lists `names`. */
function n1(voters: number, names: readonly string[]) {
  const { disk, scheduler, storage } = openRig();
  const bootstrap = configurationOf({ voters: names as readonly NodeId[] });
  const about = { cluster: "c", id: "n1" as NodeId, incarnation: "first", joined: true };
  const self = new LocalIdentity({ ...about, since: 0, voters, bootstrap }, "http://n1.test");
  const recoveries: string[] = [];
  const status = {
    configuration: bootstrap,
    recoveredIndex: 7,
    isRecovering: false,
    isRolledBack: false,
  };
  const node = {
    status: () => status,
    currentMembers: () => ({ configuration: bootstrap, index: 0 }),
    enqueue: ({ incarnation }: { incarnation: string }) => recoveries.push(incarnation),
  };
  const opened = {
    node,
    raft: { core: { log: {} } },
    wal: storage.wal,
  } as unknown as OpenNode<KvResult>;
  return { disk, scheduler, self, opened, recoveries, status };
}

test("the recovering state is persisted before recovery starts", () => {
  const { disk, scheduler, self, opened, recoveries } = n1(3, ["n1", "n2", "n3"]);
  beginRecovery({ disk, self, opened, peerRegistry }, config, log);
  expect(recoveries).toEqual([]);
  scheduler.settle();
  expect(readIdentity(disk)).toMatchObject({ since: null, incarnation: recoveries[0] });
  expect(unrecoverableError({ self, opened, peerRegistry }, config)).toBe(null);
});

test("a rolled-back node in a two-voter cluster exits, and refuses to restart", () => {
  const { disk, scheduler, self, opened, recoveries } = n1(2, ["n1", "n2"]);
  expect(unrecoverableError({ self, opened, peerRegistry }, config)).toBe(null);
  beginRecovery({ disk, self, opened, peerRegistry }, config, log);
  expect(() => scheduler.settle()).toThrow("ended");
  expect(logged).toEqual([expect.stringMatching(/^the data directory was replaced .* --name n2/)]);
  expect(readIdentity(disk)?.since).toBe(null);
  expect(unrecoverableError({ self, opened, peerRegistry }, config)).not.toBe(null);
  expect(recoveries).toEqual([]);
});

test("a rollback detected while recovery completes keeps the node recovering", () => {
  const { disk, scheduler, self, opened, status } = n1(3, ["n1", "n2", "n3"]);
  const end = () => endRecovery({ disk, self, opened }, status as unknown as RaftStatus, log);
  // Queue a write, so that the end of the recovery has to wait for the disk.
  opened.wal.write({ number: 1, hardState: null, reset: null, entries: [] }, () => {});
  end();
  status.isRolledBack = true;
  beginRecovery({ disk, self, opened, peerRegistry }, config, log);
  scheduler.settle();
  expect(readIdentity(disk)?.since).toBe(null);
  status.isRolledBack = false;
  end();
  scheduler.settle();
  expect(readIdentity(disk)?.since).toBe(7);
});

test("recovery is refused only if both the identity and the log show a two-voter cluster", () => {
  for (const { voters, names } of [
    { voters: 1, names: ["n1"] },
    { voters: 3, names: ["n1", "n2"] },
    { voters: 2, names: ["n2", "n3"] },
  ]) {
    const { disk, scheduler, self, opened, recoveries } = n1(voters, names);
    beginRecovery({ disk, self, opened, peerRegistry }, config, log);
    scheduler.settle();
    expect(recoveries).toHaveLength(1);
  }
});

test("a peer's NAME_IN_USE or OLDER_COPY error tells a node that it has lost data", () => {
  expect(revealsDataLoss("NAME_IN_USE", { since: 0 })).toBe(true);
  expect(revealsDataLoss("NAME_IN_USE", { since: null })).toBe(false);
  // The copy was made during a recovery that has since finished.
  expect(revealsDataLoss("OLDER_COPY", { since: null })).toBe(true);
  expect(revealsDataLoss("WRONG_INCARNATION", { since: 0 })).toBe(false);
});
