/** Real nodes in one process, on real disks; only the network between them is in memory. */
import { randomUUID } from "node:crypto";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { must } from "../../src/lib/assert.ts";
import { Prng } from "../support/prng.ts";
import { type Key, keyFromBytes } from "../../src/core/kv/mvcc/key.ts";
import { FORMAT } from "../../src/core/kv/format.ts";
import type { Quota } from "../../src/core/kv/commands/command.ts";
import { NO_QUOTA } from "../../src/core/kv/state.ts";
import { KvStore, type KvResult } from "../../src/core/kv/store.ts";
import type { RaftNode } from "../../src/core/driver/node.ts";
import type { Millis, Runtime } from "../../src/lib/clock.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { type OpenNode, openNode } from "../../src/core/driver/open-node.ts";
import type { Transport } from "../../src/core/driver/interfaces.ts";
import { configurationOf } from "../../src/core/raft/membership.ts";
import type { Message } from "../../src/core/raft/message.ts";
import type { NodeId, Term } from "../../src/core/raft/types.ts";
import type { SignedTokens } from "../../src/service/auth/credentials.ts";
import {
  acceptForward,
  acceptMembershipRequest,
  acceptRead,
} from "../../src/service/leader/leader-rpc.ts";
import { type Call, callWithTimeout } from "../../src/net/request/call.ts";
import { KvService } from "../../src/service/kv-service.ts";
import { type ServiceLimits, serviceLimits } from "../../src/service/limits.ts";
import { LeaderWatch } from "../../src/service/leader/leader-watch.ts";
import type { ReadCall } from "../../src/net/request/call.ts";
import { type NodeDisk, openNodeDisk } from "../../src/core/storage/disk.nodejs.ts";
import type { StorageError } from "../../src/core/storage/storage-error.ts";
import type { ForwardReply, MembershipRequest } from "../../src/net/peer/wire/call-schemas.ts";
import { PEER_CALLS } from "../../src/net/peer/wire/peer-calls.ts";
import { PeerCallError } from "../../src/net/peer/sending/peer-link.ts";
import { baseFormatRaiser } from "../../src/service/upkeep/format-upgrade.ts";
import { sharedSettingsFor } from "../support/shared-settings.ts";
import { eventually } from "../support/until.ts";
import { Jobs } from "../../src/lib/jobs.nodejs.ts";

/** Long enough for a busy machine. Tests force an election by partitioning a node. */
const ELECTION_MS = 300;
/** A single node has no competitor, so its election can be fast. */
const SINGLE_NODE_ELECTION_MS = 50;
const MIB = 1024 * 1024;

/** A running node. */
export interface LabNode {
  readonly id: NodeId;
  readonly node: RaftNode<KvResult>;
  readonly core: OpenNode<KvResult>["raft"]["core"];
  readonly disk: NodeDisk;
  readonly wal: OpenNode<KvResult>["wal"];
  readonly store: KvStore;
  readonly service: KvService;
  readonly leaders: LeaderWatch;
}

/** A recorded call between nodes. */
export interface PeerCall {
  readonly type: "forward" | "readIndex" | "members" | "catchUp" | "traffic" | "renew";
  readonly from: NodeId;
  readonly to: NodeId;
  readonly proposals: number;
}

export interface LabOptions {
  readonly signedTokens?: SignedTokens | null;
  readonly limits?: Partial<ServiceLimits>;
  readonly unappliedEntriesMax?: number;
  /** The duration of the leader's read lease. By default there is none. */
  readonly leaseMs?: number;
  /** The total time that the simulated machine has been suspended. */
  readonly sleptMs?: () => number;
  /** Take a snapshot after this many entries, and keep no trailing entries. */
  readonly snapshotEntries?: number;
  readonly segmentBytes?: number;
  /** Leaves the cluster in format 1, as a leader of 0.12.0 does while a member is down. */
  readonly keepsOldFormat?: boolean;
  /** Each node's capacity. Unlimited by default. */
  readonly capacityOf?: (id: NodeId) => Quota;
}

/** A cluster with network fault injection. */
export class Lab {
  readonly calls: PeerCall[] = [];
  /** Awaited when a call arrives, before the receiver handles it. */
  onCall: (call: PeerCall) => Promise<void> = () => Promise.resolve();
  /** Awaited after a node has handled a forward, before the reply is delivered. */
  onForwarded: (reply: ForwardReply, call: PeerCall) => Promise<void> = () => Promise.resolve();
  /** Selects the Raft messages to drop. */
  isLost: (message: Message) => boolean = () => false;
  readonly #options: LabOptions;
  readonly #nodes = new Map<NodeId, LabNode>();
  readonly #cut = new Set<NodeId>();
  readonly #closers: (() => Promise<void> | void)[] = [];
  #stoppedAt: Millis | null = null;
  /** How far the nodes' clock is behind the real one. */
  #behindMs = 0;

  private constructor(options: LabOptions) {
    this.#options = options;
  }

  /** Starts the nodes. The caller must call `close`. */
  static async start(names: readonly string[], options: LabOptions = {}): Promise<Lab> {
    const lab = new Lab(options);
    const ids = names as readonly NodeId[];
    for (const id of ids) lab.#nodes.set(id, await lab.#open(id, ids));
    for (const { node, service } of lab.nodes) {
      const jobs = new Jobs(nodeClock);
      lab.#closers.push(node.start(jobs.runDue), () => jobs.stop());
      service.start(jobs);
    }
    return lab;
  }

  get nodes(): readonly LabNode[] {
    return [...this.#nodes.values()];
  }

  get(id: NodeId): LabNode {
    return must(this.#nodes.get(id), `no node ${id}`);
  }

  /** The leader, once all nodes that are not cut off agree on one and have caught up with it. */
  async leader(): Promise<LabNode> {
    const leader = await eventually(() => {
      const connected = this.nodes.filter(({ id }) => !this.#cut.has(id));
      const leaders = new Set(connected.map(({ service }) => service.leadership.leader));
      if (!connected.every(({ service }) => service.checks().every(({ ok }) => ok))) {
        throw new Error("not ready yet");
      }
      const [id] = leaders;
      if (leaders.size !== 1 || id === null || id === undefined || this.#cut.has(id)) {
        throw new Error("no leader yet");
      }
      const leading = this.get(id);
      const hasFormat = this.#options.keepsOldFormat || leading.store.format === FORMAT;
      if (!hasFormat) throw new Error("the cluster has no format yet");
      return leading;
    });
    await leader.service.reads.get(keyFor("any"), null, linearizable());
    return leader;
  }

  /** A connected follower. */
  async follower(): Promise<LabNode> {
    const leader = await this.leader();
    const others = this.nodes.filter(({ id }) => id !== leader.id && !this.#cut.has(id));
    return must(others[0], "a follower");
  }

  /** Partitions the node from all others, in both directions. */
  cut(id: NodeId): void {
    this.#cut.add(id);
  }

  heal(): void {
    this.#cut.clear();
  }

  /**
   * Stops the clock of Raft and of cluster time: no heartbeat is due, and no election timeout or
   * lease expires, however slow the machine is. Requests keep their real deadlines.
   */
  stopClock(): void {
    this.#stoppedAt = this.#now();
  }

  /** The clock continues from where it stopped. */
  resumeClock(): void {
    if (this.#stoppedAt !== null) this.#behindMs = performance.now() - this.#stoppedAt;
    this.#stoppedAt = null;
  }

  async close(): Promise<void> {
    for (const close of this.#closers.splice(0).reverse()) await close();
  }

  #now(): Millis {
    return this.#stoppedAt ?? ((performance.now() - this.#behindMs) as Millis);
  }

  #runtime(): Runtime {
    const { sleptMs = () => 0 } = this.#options;
    return { ...nodeClock, now: () => this.#now(), nowWithSuspend: () => this.#now() + sleptMs() };
  }

  #isCut(a: NodeId, b: NodeId): boolean {
    return this.#cut.has(a) || this.#cut.has(b);
  }

  async #open(id: NodeId, ids: readonly NodeId[]): Promise<LabNode> {
    const disk = await this.#openDisk();
    const store = new KvStore();
    const leaders = new LeaderWatch(id);
    const opened = await new Promise<OpenNode<KvResult> | StorageError>((done) => {
      openNode<KvResult>(
        {
          raft: { ...this.#raftOptions(id, ids), hasWaiters: () => service.hasWaiters },
          recoveringAs: null,
          random: new Prng(randomUUID()),
          snapshots: {
            entries: this.#options.snapshotEntries ?? 10_000,
            logBytes: 64 * MIB,
            trailingEntries: 0,
          },
          segmentBytesMax: this.#options.segmentBytes ?? 64 * MIB,
          disk,
          runtime: this.#runtime(),
          transport: this.#transportOf(id, disk),
          machine: store,
          beforeProposal: this.#options.keepsOldFormat ? undefined : baseFormatRaiser(store),
          onChange: (now) => leaders.update(now),
          onConfiguration: () => this.#nodes.get(id)?.service.members.update(),
          onSnapshot: () => {},
        },
        done,
      );
    });
    if (opened instanceof Error) throw opened;
    const { node, raft } = opened;
    // With the lab's short timeouts, one slow fsync of the leader would end its term.
    raft.core.writingMs = () => 0;
    const retention = { ageMs: 300_000, bytesMax: 64 * MIB };
    const settings = { retention, valueBytesMax: MIB, requestsPerSecond: null };
    const limits = { ...serviceLimits(ELECTION_MS, settings), ...this.#options.limits };
    const clientUrlOf = (of: NodeId) => `http://${of}.test:4001`;
    const calls = this.#callsOf(id);
    const capacity = () => this.#options.capacityOf?.(id) ?? NO_QUOTA;
    const service = new KvService({
      capacity,
      sharedSettings: () => sharedSettingsFor(capacity().bytes),
      formatOf: () => FORMAT,
      node,
      store,
      calls,
      leaders,
      clock: nodeClock,
      limits,
      clientUrlOf,
      peerUrlOf: () => null,
      scrubStatus: () => ({ rounds: 2, damages: 1 }),
      audit: null,
      signedTokens: this.#options.signedTokens ?? null,
    });
    return { id, node, core: raft.core, disk, wal: opened.wal, store, service, leaders };
  }

  async #openDisk(): Promise<NodeDisk> {
    const path = join(tmpdir(), `quorate-lab-${randomUUID()}`);
    let isClosing = false;
    const disk = await openNodeDisk({
      path,
      fail: (error) => {
        // Ignore I/O that was in flight when the directory was removed.
        if (!isClosing) throw error;
      },
    });
    // A node writes a reserve file at its start, in proportion to the size of its disk.
    const space = disk.space.bind(disk);
    disk.space = () => ({ ...space(), total: MIB });
    this.#closers.push(async () => {
      isClosing = true;
      await disk.close();
      // Retry, because a node that is still closing may create files.
      await rm(path, { recursive: true, maxRetries: 10 });
    });
    return disk;
  }

  #transportOf(from: NodeId, disk: NodeDisk): Transport {
    return {
      send: (to, messages) => {
        const delivered = messages.filter((message) => !this.isLost(message));
        setImmediate(() => {
          if (!this.#isCut(from, to)) this.#nodes.get(to)?.node.receive(delivered);
        });
      },
      sendSnapshot: (to, { name, bytes: size, term }, done) => {
        // A member that was never started.
        if (!this.#nodes.has(to)) {
          setImmediate(() => done(false));
          return;
        }
        disk.readAt(name, { offset: 0, length: size }, (data) => {
          const chunk = { from, term: term as Term, name, bytes: size, offset: 0, data };
          this.get(to).node.receiveSnapshot(chunk, (answer) => done(answer.type === "want"));
        });
      },
    };
  }

  /** As on a real network, a call gets no reply if its receiver is partitioned meanwhile. */
  #callsOf(from: NodeId) {
    const ask = async <Reply>(
      about: Omit<PeerCall, "from">,
      answer: (node: RaftNode<KvResult>) => Promise<Reply>,
      onAnswer: (reply: Reply, call: PeerCall) => Promise<void>,
    ): Promise<Reply> => {
      const call: PeerCall = { ...about, from };
      const { to } = call;
      this.calls.push(call);
      // A member may have been added, and never started.
      const isAway = this.#isCut(from, to) || !this.#nodes.has(to);
      if (isAway) throw new PeerCallError(to, "no way there", { sent: false });
      await new Promise((resolve) => {
        setImmediate(resolve);
      });
      await this.onCall(call);
      if (this.#isCut(from, to)) throw new PeerCallError(to, "it is gone", { sent: true });
      const reply = await answer(this.get(to).node);
      await onAnswer(reply, call);
      if (this.#isCut(from, to)) throw new PeerCallError(to, "it is gone", { sent: true });
      return reply;
    };
    return {
      // Not recorded, because any pause of the test's process causes this call.
      commitIndex: async (to: NodeId) => {
        if (this.#isCut(from, to)) throw new PeerCallError(to, "no way there", { sent: false });
        return this.get(to).node.status().committed;
      },
      report: async (to: NodeId) => {
        if (this.#isCut(from, to) || !this.#nodes.has(to))
          throw new PeerCallError(to, "no way there", { sent: false });
        const { memberSettings, placement } = this.get(to).service;
        return { settings: memberSettings.own, handicaps: placement.handicaps };
      },
      lateWrites: async (to: NodeId, forwardsSlowly: boolean) =>
        this.get(to).service.placement.onLateWrites(from, forwardsSlowly),
      catchUp: (to: NodeId) =>
        ask(
          { type: "catchUp", to, proposals: 0 },
          () => this.get(to).service.catchUpForPeer(),
          () => Promise.resolve(),
        ),
      renew: (to: NodeId, renewals) =>
        ask(
          { type: "renew", to, proposals: 0 },
          () => this.get(to).service.renewer.accept(throughWire(renewals)),
          () => Promise.resolve(),
        ),
      traffic: (to: NodeId, by: "prefix" | "client") =>
        ask(
          { type: "traffic", to, proposals: 0 },
          async () => this.get(to).service.traffic.rows(by),
          () => Promise.resolve(),
        ),
      members: (to: NodeId, request: MembershipRequest) =>
        ask(
          { type: "members", to, proposals: 0 },
          (node) => acceptMembershipRequest(node, { from, request }),
          () => Promise.resolve(),
        ),
      forward: (to: NodeId, proposals: readonly Uint8Array[]) =>
        ask(
          { type: "forward", to, proposals: proposals.length },
          (node) => acceptForward(node, { from, proposals }),
          (reply, call) => this.onForwarded(reply, call),
        ),
      readIndex: (to: NodeId, request) =>
        ask(
          { type: "readIndex", to, proposals: 0 },
          (node) => acceptRead(node, from, request),
          () => Promise.resolve(),
        ),
    };
  }

  #raftOptions(id: NodeId, ids: readonly NodeId[]) {
    return {
      id,
      bootstrap: configurationOf({ voters: ids }),
      heartbeatMs: ids.length === 1 ? 10 : 30,
      electionMs: ids.length === 1 ? SINGLE_NODE_ELECTION_MS : ELECTION_MS,
      leaseMs: this.#options.leaseMs ?? 0,
      tickMs: 5,
      appendEntriesMax: 100,
      appendBytesMax: MIB,
      applyEntriesMax: 1_000,
      window: { bytes: 4 * MIB, messages: 8 },
      logBytesMax: 256 * MIB,
      unappliedEntriesMax: this.#options.unappliedEntriesMax ?? 10_000,
      unappliedBytesMax: 64 * MIB,
    };
  }
}

/** Decoded renewals are other objects, whose fields may have another order. */
function throughWire(renewals) {
  const { encode, decode } = PEER_CALLS.renew.request;
  return decode(encode(renewals));
}

export function keyFor(text: string): Key {
  return keyFromBytes(Buffer.from(text));
}

export function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** A put without conditions. */
export function putOf(key: string, value: string) {
  const change = { key: keyFor(key), value: bytes(value), conditions: [], returnPrevious: false };
  return { type: "put", ...change } as const;
}

/** A call with only a timeout. The default is far above what a busy machine needs. */
export function within(timeoutMs = 60_000): Call {
  return callWithTimeout(timeoutMs);
}

export function linearizable(timeoutMs = 5_000): ReadCall {
  const call = within(timeoutMs);
  return { ...call, consistency: "linearizable", maxStaleMs: null, minRevision: null };
}

export function stale(maxStaleMs: number | null = null): ReadCall {
  return { ...within(1_000), consistency: "stale", maxStaleMs, minRevision: null };
}

/** Resolves to the request's error, and rejects if it succeeds. */
export async function failure(request: Promise<unknown>): Promise<unknown> {
  return request.then(
    (value) => {
      throw new Error(`expected a failure, but got: ${JSON.stringify(value)}`);
    },
    (error: unknown) => error,
  );
}
