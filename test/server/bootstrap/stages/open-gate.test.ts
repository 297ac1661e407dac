/** The conditions under which a starting node begins to serve clients. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { RaftLog } from "../../../../src/core/raft/log.ts";
import { encodeCommand } from "../../../../src/core/kv/commands/command.ts";
import { KvStore } from "../../../../src/core/kv/store.ts";
import { nodeClock } from "../../../../src/lib/clock.nodejs.ts";
import { Scheduler } from "../../../../src/lib/scheduler.ts";
import { Jobs } from "../../../../src/lib/jobs.nodejs.ts";
import { configurationOf } from "../../../../src/core/raft/membership.ts";
import { ServiceError } from "../../../../src/net/request/errors.ts";
import { publicClusterId } from "../../../../src/server/members/cluster-id.ts";
import { openGate } from "../../../../src/server/bootstrap/stages/open-gate.ts";
import { Gate } from "../../../../src/service/gate.ts";
import { PeerCallError } from "../../../../src/net/peer/sending/peer-link.ts";
import { eventually } from "../../../support/until.ts";
import { configWith } from "../../config/configuration.ts";

const ELECTION_MS = 50;
const clock = { type: "clock" };
const enable = { type: "auth", change: { type: "enable", passwordHash: "h" } };
const disable = { type: "auth", change: { type: "disable" } };
const PASSWORD = { "root-password": "secret" };
const TLS_ALONE = { "auto-tls": "true", "client-listen": "10.0.0.1:4001" };
const CRASHED = { index: 1, isFinal: false };

let jobs;
beforeEach(() => {
  vi.useFakeTimers();
  jobs = new Jobs(nodeClock);
});
afterEach(() => {
  jobs.stop();
  vi.useRealTimers();
});

const waitLong = () => vi.advanceTimersByTimeAsync(20 * ELECTION_MS);

/** Starts one of three voters. It has applied entry 1, and `tail` is the command in entry 2. */
function start(options = {}) {
  const { commit = CRASHED, tail = clock, peers = "down", isNew = false } = options;
  const configuration = configurationOf({ voters: ["n1", "n2", "n3"] });
  const entryAt = () => ({ kind: "command", data: encodeCommand(tail) });
  const log = Object.setPrototypeOf({ applied: 1, lastIndex: 2, entryAt }, RaftLog.prototype);
  const core = { log, recovering: null, isRolledBack: false };
  const commitRecorder = { start: vi.fn() };
  const node = { commitRecorder, status: () => ({ id: "n1", leader: null, configuration }) };
  const calls = {
    async hello(peer) {
      if (peers === "down") throw new PeerCallError(peer, "refused", { sent: false });
      return { fresh: peers === "new" };
    },
  };
  const store = new KvStore();
  if (!isNew) store.apply(encodeCommand(clock), 0);
  const caughtUp = [];
  // The clock advances 5 ms per reading, so only one slice fits in each event loop iteration.
  let now = 0;
  const scheduler = new Scheduler({ ...nodeClock, now: () => (now += 5), cpuTime: () => now });
  const service = {
    scheduler,
    whenCaughtUp: (run) => caughtUp.push(run),
    write: vi.fn(),
    consistencyCheck: { isCorrupt: false },
    reports: { fetch: async () => ({ counts: peers === "voting" }) },
  };
  const parts = {
    self: { cluster: "founding", bootstrap: configuration },
    opened: { node, raft: { core }, commit },
    transport: { calls },
    leaders: { isRemoved: false },
    store,
    service,
  };
  const gate = new Gate();
  const config = { ...configWith(options.flags ?? {}), electionMs: ELECTION_MS };
  const logError = vi.fn();
  openGate(gate, parts, { config, jobs, log: { error: logError } });
  return { gate, core, parts, commitRecorder, logError, catchUp: () => caughtUp[0]() };
}

test("with a quorum, requests wait for the node to catch up, or time out", async () => {
  const { gate, catchUp, commitRecorder } = start({ peers: "voting" });
  const quick = start({ peers: "voting" });
  const wait = quick.gate.catchingUp();
  quick.catchUp();
  await vi.advanceTimersByTimeAsync(1);
  await wait;
  expect(quick.gate.isOpen).toBe(true);
  expect(gate.catchingUp).not.toBe(null);
  await waitLong();
  expect(gate.catchingUp).toBe(null);
  expect(() => gate.open()).toThrow("waiting for a leader, to confirm current permissions");
  expect(commitRecorder.start).not.toHaveBeenCalled();
  catchUp();
  await waitLong();
  expect(gate.isOpen).toBe(true);
  expect(commitRecorder.start).toHaveBeenCalled();
});

test("queued requests resume gradually, without blocking the event loop", async () => {
  vi.useRealTimers();
  const { gate, catchUp } = start({ peers: "voting" });
  let gone = 0;
  for (let i = 0; i < 100; i++) void gate.catchingUp().then(() => gone++);
  catchUp();
  for (let i = 0; i < 3; i++) await new Promise(setImmediate);
  expect(gone).toBeOneOf([1, 2, 3]);
  await eventually(() => expect(gone).toBe(100));
});

test("queued connections are accepted one by one, or all at once at shutdown", async () => {
  vi.useRealTimers();
  const { gate, catchUp } = start({ peers: "voting" });
  let accepted = 0;
  for (let i = 0; i < 100; i++) gate.whenStarted(() => accepted++);
  catchUp();
  for (let i = 0; i < 3; i++) await new Promise(setImmediate);
  expect(accepted).toBeOneOf([1, 2, 3]);
  gate.stop();
  expect(accepted).toBe(100);
});

test.each(["down", "new", "recovering"])(
  "a node serves clients after replaying its log if its peers are %s",
  async (peers) => {
    const { gate, core } = start({ peers, commit: { index: 2, isFinal: true } });
    await waitLong();
    expect(gate.service).toBe(null);
    core.log.applied = 2;
    await waitLong();
    expect(gate.isOpen).toBe(true);
  },
);

test("without a saved commit index, a node serves only status until it catches up", async () => {
  const { gate, catchUp, commitRecorder } = start({ commit: null });
  await waitLong();
  expect(gate.service).not.toBe(null);
  expect(() => gate.open()).toThrow("may lack data that it has served before");
  expect(commitRecorder.start).not.toHaveBeenCalled();
  catchUp();
  await waitLong();
  expect(gate.isOpen).toBe(true);
});

test("the node stops serving clients again when a peer reveals a rollback", async () => {
  const { gate, core } = start();
  await waitLong();
  expect(gate.isOpen).toBe(true);
  core.isRolledBack = true;
  await waitLong();
  expect(gate.isOpen).toBe(false);
  core.isRolledBack = false;
  await waitLong();
  expect(gate.isOpen).toBe(false);
});

test("an unapplied auth change blocks clients at startup, except after a clean stop", async () => {
  const tail = { type: "as", author: { user: "root", authRevision: 1 }, command: enable };
  const commits = [null, CRASHED, { index: 1, isFinal: true }];
  const gates = commits.map((commit) => start({ commit, tail }).gate);
  await waitLong();
  expect(gates.map((gate) => gate.service !== null)).toEqual([false, false, true]);
});

test("only the types of unapplied commands are decoded, because the log can be long", async () => {
  const { gate, core } = start();
  // Decoding the whole command would fail at the extra byte, and miss the auth change.
  const data = Uint8Array.of(...encodeCommand(enable), 0);
  core.log.entryAt = () => ({ kind: "command", data });
  await waitLong();
  expect(gate.service).toBe(null);
});

test("a quarantined node reports its status, although it never catches up", async () => {
  const { gate } = start({ peers: "voting", commit: { index: 2, isFinal: true } });
  gate.quarantined = "its state differs";
  await waitLong();
  expect(gate.service).not.toBe(null);
  expect(() => gate.open()).toThrow("its state differs");
});

test("a new cluster has no id and serves nothing until its first command is applied", async () => {
  vi.useRealTimers();
  const { gate, parts, catchUp } = start({ peers: "voting", commit: null, isNew: true });
  const applied = Promise.withResolvers();
  parts.service.write.mockRejectedValueOnce(new ServiceError("NO_LEADER", "an election"));
  parts.service.write.mockReturnValue(applied.promise);
  catchUp();
  await eventually(() => expect(parts.service.write).toHaveBeenCalledTimes(2));
  expect([gate.isOpen, publicClusterId(parts)]).toEqual([false, null]);
  const clusterIds = { founding: "founding", drawn: "drawn" };
  parts.store.apply(encodeCommand({ type: "format", format: 3, clusterIds }), 0);
  applied.resolve({});
  await eventually(() => expect(gate.isOpen).toBe(true));
  expect(publicClusterId(parts)).toBe("drawn");
});

test("with --root-password, a node without a quorum never serves unauthenticated", async () => {
  const { gate, parts } = start({ commit: { index: 1, isFinal: true }, flags: PASSWORD });
  await waitLong();
  expect(gate.isOpen).toBe(false);
  parts.store.apply(encodeCommand(enable), 0);
  await waitLong();
  expect(gate.isOpen).toBe(true);
});

test("a node that cannot apply --root-password reports the reason", async () => {
  const { gate, parts, catchUp } = start({ peers: "voting", flags: PASSWORD });
  const refusal = new ServiceError("NO_SPACE", "the quota is used up");
  parts.service.users = { enable: () => Promise.reject(refusal) };
  catchUp();
  await waitLong();
  expect(() => gate.open()).toThrow("--root-password to take effect: the quota is used up");
});

describe.each(["voting", "down"])("beyond loopback, with peers that are %s", (peers) => {
  /** With a quorum, the node catches up. Without one, it has only its own state. */
  async function started(flags, commands = []) {
    const node = start({ peers, flags: { ...TLS_ALONE, ...flags } });
    const apply = (command) => node.parts.store.apply(encodeCommand(command), 0);
    for (const command of commands) apply(command);
    if (peers === "voting") node.catchUp();
    await waitLong();
    return { ...node, apply };
  }

  test.each([{}, { "trusted-ca-file": "ca" }, { "client-listen": "127.0.0.1:1,10.0.0.1:2" }])(
    "TLS with %j serves no client, and the error names the remedies",
    async (flags) => {
      const { gate, logError } = await started(flags);
      const remedies = /--insecure.*--client-cert-auth.*--root-password.*at once/;
      expect(() => gate.open()).toThrow(remedies);
      expect(logError.mock.calls).toEqual([[expect.stringMatching(remedies)]]);
    },
  );

  test.each([
    [{ insecure: "true" }, []],
    [{ "trusted-ca-file": "ca", "client-cert-auth": "true" }, []],
    [{ "client-listen": "127.0.0.1:4001" }, []],
    [{}, [enable]],
  ])("TLS with %j serves clients after the commands %j", async (flags, commands) => {
    const { gate, logError } = await started(flags, commands);
    expect(gate.isOpen).toBe(true);
    expect(logError).not.toHaveBeenCalled();
  });

  test("a node opens when authentication is enabled, and stays open without it", async () => {
    const { gate, apply, catchUp } = await started({});
    apply(enable);
    await waitLong();
    expect(gate.isOpen).toBe(true);
    apply(disable);
    if (peers === "down") catchUp();
    await waitLong();
    expect(gate.isOpen).toBe(true);
  });
});

test("a node that waits for authentication does not open in the middle of its log", async () => {
  const { gate, core, parts } = start({ flags: TLS_ALONE });
  await waitLong();
  parts.store.apply(encodeCommand(enable), 0);
  core.log.entryAt = () => ({ kind: "command", data: encodeCommand(disable) });
  await waitLong();
  expect(gate.isOpen).toBe(false);
});
