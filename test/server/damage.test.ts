/** A node that was told that its data directory is an older copy (M13). */
import { beforeEach, expect, test, vi } from "vitest";
import { readIdentity } from "../../src/node/identity.ts";
import type { OpenNode } from "../../src/node/open-node.ts";
import { beginRecovery, beyondHelp, endRecovery, isNewsOfLoss } from "../../src/server/damage.ts";
import type { Log } from "../../src/process/log.ts";
import { LocalIdentity } from "../../src/bootstrap/local-identity.ts";
import type { KvResult } from "../../src/kv/store.ts";
import { configurationOf } from "../../src/raft/membership.ts";
import type { RaftStatus } from "../../src/raft/status.ts";
import type { NodeId } from "../../src/raft/types.ts";
import { openRig } from "../storage/fixtures.ts";

const said: string[] = [];
const tell = (line: string) => said.push(line);
const log = { info: tell, error: tell, warn: tell, fatal: tell } as unknown as Log;

beforeEach(() => {
  said.length = 0;
  vi.restoreAllMocks();
  vi.spyOn(process, "exit").mockImplementation(() => {
    throw new Error("ended");
  });
});

/** n1, whose data directory says that there were so many voters, and whose log names these. */
function n1(voters: number, names: readonly string[]) {
  const { disk, scheduler, storage } = openRig();
  const bootstrap = configurationOf({ voters: names as readonly NodeId[] });
  const about = { cluster: "c", id: "n1" as NodeId, incarnation: "first", joined: true };
  const self = new LocalIdentity({ ...about, since: 0, voters, bootstrap }, "http://n1.test");
  const doubts: string[] = [];
  const status = {
    configuration: bootstrap,
    recoveredIndex: 7,
    isRecovering: false,
    isRolledBack: false,
  };
  const node = {
    status: () => status,
    enqueue: ({ incarnation }: { incarnation: string }) => doubts.push(incarnation),
  };
  const opened = { node, wal: storage.wal } as unknown as OpenNode<KvResult>;
  return { disk, scheduler, self, opened, doubts, status };
}

test("that it is in doubt is on disk before it goes on", () => {
  const { disk, scheduler, self, opened, doubts } = n1(3, ["n1", "n2", "n3"]);
  beginRecovery({ disk, self, opened }, log);
  expect(doubts).toEqual([]);
  scheduler.settle();
  expect(readIdentity(disk)).toMatchObject({ since: null, incarnation: doubts[0] });
  expect(beyondHelp({ self, opened })).toBe(null);
});

test("one of two voters ends, and so does each start after that", () => {
  const { disk, scheduler, self, opened, doubts } = n1(2, ["n1", "n2"]);
  expect(beyondHelp({ self, opened })).toBe(null);
  beginRecovery({ disk, self, opened }, log);
  expect(() => scheduler.settle()).toThrow("ended");
  expect(said).toEqual([expect.stringMatching(/^the data directory was replaced .* 2 voters/)]);
  expect(readIdentity(disk)?.since).toBe(null);
  expect(beyondHelp({ self, opened })).not.toBe(null);
  expect(doubts).toEqual([]);
});

test("a doubt that begins while the end of another is written down stays", () => {
  const { disk, scheduler, self, opened, status } = n1(3, ["n1", "n2", "n3"]);
  const end = () => endRecovery({ disk, self, opened }, status as unknown as RaftStatus, log);
  // The disk has something to do before it.
  opened.wal.write({ number: 1, hardState: null, reset: null, entries: [] }, () => {});
  end();
  status.isRolledBack = true;
  beginRecovery({ disk, self, opened }, log);
  scheduler.settle();
  expect(readIdentity(disk)?.since).toBe(null);
  status.isRolledBack = false;
  end();
  scheduler.settle();
  expect(readIdentity(disk)?.since).toBe(7);
});

test("a copy from before the cluster grew does not decide that nobody can help", () => {
  for (const { voters, names } of [
    { voters: 1, names: ["n1"] },
    { voters: 3, names: ["n1", "n2"] },
    { voters: 2, names: ["n2", "n3"] },
  ]) {
    const { disk, scheduler, self, opened, doubts } = n1(voters, names);
    beginRecovery({ disk, self, opened }, log);
    scheduler.settle();
    expect(doubts).toHaveLength(1);
  }
});

test("a node learns that it has lost something also while the newer data may be in use", () => {
  expect(isNewsOfLoss("NAME_IN_USE", { since: 0 })).toBe(true);
  expect(isNewsOfLoss("NAME_IN_USE", { since: null })).toBe(false);
  // It was in doubt when the copy was made, and that doubt has ended since.
  expect(isNewsOfLoss("OLDER_COPY", { since: null })).toBe(true);
  expect(isNewsOfLoss("WRONG_INCARNATION", { since: 0 })).toBe(false);
});
