/**
 * Runs the production node on a simulated disk, network and clock. One instance represents one node
 * name, which a new machine can reuse after the previous one has left.
 */
import { assert, must } from "../../../src/lib/assert.ts";
import { Prng } from "../../support/prng.ts";
import { KvStore, type KvResult } from "../../../src/core/kv/store.ts";
import type { RaftNode } from "../../../src/core/driver/node.ts";
import { type NodeIdentity, writeIdentity } from "../../../src/core/driver/identity.ts";
import { recoveringIdentity, type RepairResult } from "../../../src/core/driver/repair.ts";
import type { RestartedNode } from "../../../src/core/driver/restart.ts";
import type { SnapshotEvent } from "../../../src/core/driver/snapshots.ts";
import type { Transport } from "../../../src/core/driver/interfaces.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import type { RaftStatus } from "../../../src/core/raft/status.ts";
import { configurationOf, isJoint, isVoter, memberOf } from "../../../src/core/raft/membership.ts";
import {
  asIndex,
  type Configuration,
  type Index,
  type NodeId,
} from "../../../src/core/raft/types.ts";
import { type Headroom, HEADROOM_CHECK_INTERVAL_MS } from "../../../src/core/storage/headroom.ts";
import { type Scrub, SCRUB_STEP_MS } from "../../../src/core/storage/scrub.ts";
import type { Wal } from "../../../src/core/storage/wal.ts";
import { baseFormatRaiser } from "../../../src/service/upkeep/format-upgrade.ts";
import { wallClockLogger } from "../../../src/service/upkeep/wall-clock.ts";
import type { Sender } from "../../../src/net/peer/wire/identity.ts";
import { type DiskAge, DiskCopies } from "./disk-copies.ts";
import { type CompleteOperation, SimDisk } from "./disk.ts";
import { DiskFaults } from "./disk-faults.ts";
import type { EventQueue } from "./events.ts";
import type { SimNetwork } from "./network.ts";
import { createReceiver } from "./receiver.ts";
import { SimClock } from "./sim-clock.ts";
import { openData } from "./open-data.ts";
import { raftOptions, type SimOptions, TICK_MS } from "./options.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";
import { Jobs } from "../../../src/lib/jobs.nodejs.ts";

const HELLO_MS = 1_000;

export interface SimNodeDeps {
  readonly id: NodeId;
  /** The initial members. Other names have no machine until one joins. */
  readonly ids: readonly NodeId[];
  /** See RaftOptions. Defaults to 0. */
  readonly leaseMs?: number;
  readonly isArchived?: boolean;
  readonly seed: string;
  readonly options: SimOptions;
  readonly events: EventQueue;
  readonly network: SimNetwork;
  /** Called after every event that may have changed the node. */
  readonly onEvent: (node: SimNode) => void;
  /** Called just before the node sends a message. */
  readonly onSend?: (node: SimNode, message: Message) => void;
  /** Called when the process has opened its data directory. */
  readonly onStart?: (node: SimNode, life: SimProcess) => void;
  /** Called when the role, term or leader changes. */
  readonly onChange?: (node: SimNode, now: RaftStatus) => void;
  /** Called when the process exits because a write, fsync or read failed. */
  readonly onDeath?: (node: SimNode) => void;
  /** Returns Unix milliseconds. If omitted, revisions have no times. */
  readonly wallClock?: (node: SimNode) => number;
  readonly sometimes?: RareStateCounter;
  readonly trace: (line: string) => void;
}

/** The components of one running process. */
export interface SimProcess extends RestartedNode {
  readonly node: RaftNode<KvResult>;
  readonly store: KvStore;
  readonly wal: Wal;
  readonly scrub: Scrub;
  readonly headroom: Headroom;
  readonly jobs: Jobs;
  /** The node's start counter. */
  readonly start: number;
}

export class SimNode {
  readonly id: NodeId;
  readonly disk: SimDisk;
  /** Null if the process is down or is still opening its data directory. */
  life: SimProcess | null = null;
  /** True from process start to exit. */
  isRunning = false;
  /** Changes on every start and stop, so that callbacks of an earlier process are ignored. */
  generation = 0;
  /** The lease of the next process. See RaftOptions. */
  leaseMs: number;
  /** Called before each run of a job. */
  onJob = () => {};
  readonly clock: SimClock;
  readonly diskFaults: DiskFaults;
  /** The node may have lost acknowledged entries or votes, and has not recovered yet. */
  hasLost = false;
  /** The disk just before the latest loss. Acknowledgements of its entries may still arrive. */
  lostDisk: SimDisk | null = null;
  /** A bit flip was injected into the disk. */
  hasFlipped = false;
  /** Whether a machine currently has this name, running or not. */
  isPresent: boolean;
  /** The number of machines that have used this name. */
  machine: number;
  /** The configuration that the machine received when it joined. */
  private bootstrap: Configuration;
  identity: NodeIdentity | null = null;
  /** The node has run before, so its peers know it. */
  hasRun = false;
  /** The whole disk was lost. */
  private isWiped = false;
  /** The disk was rolled back to an older copy. */
  isRolledBack = false;
  /** An older copy of the disk, and the disk's records of its peers. */
  copies = new DiskCopies();
  /** The number of rollbacks that the node has detected while running. */
  private recoveries = 0;
  readonly trace: (line: string) => void;
  private readonly deps: SimNodeDeps;
  private readonly random: Prng;

  constructor(deps: SimNodeDeps) {
    this.deps = deps;
    this.id = deps.id;
    this.trace = deps.trace;
    this.leaseMs = deps.leaseMs ?? 0;
    this.isPresent = deps.ids.includes(deps.id);
    this.machine = this.isPresent ? 1 : 0;
    this.bootstrap = configurationOf({ voters: deps.ids });
    this.random = new Prng(`${deps.seed}/node/${deps.id}`);
    this.clock = new SimClock(deps.events);
    this.diskFaults = new DiskFaults({ ...deps, user: this, random: this.random });
    this.disk = new SimDisk(this.diskFaults.schedule, () => deps.events.now);
  }

  /** Whether the process is running and has opened its data directory. */
  get isUp(): boolean {
    return this.life !== null;
  }

  /** The index of the entry that added the machine, or 0 for an initial member. */
  get epoch(): Index {
    return memberOf(this.bootstrap, this.id)?.epoch ?? asIndex(0);
  }

  /** The initial incarnation of the current machine, or of the next one if there is none. */
  get incarnation(): string {
    return `${this.id}-${this.isPresent ? this.machine : this.machine + 1}`;
  }

  /** Whether the bootstrap configuration has enough voters to recover from data loss. */
  get canRecover(): boolean {
    return this.bootstrap.voters.length >= 3;
  }

  /** Starts a new machine under this name, with a configuration received from a member. */
  join(bootstrap: Configuration): void {
    assert(!this.isPresent, "the name is in use");
    this.trace(`${this.id} joins as ${this.incarnation}`);
    this.isPresent = true;
    this.machine += 1;
    this.bootstrap = bootstrap;
    this.deps.network.replace(this.id);
    this.start();
  }

  /** Shuts the machine down permanently, and discards its state. */
  leave(): void {
    this.trace(`${this.id} leaves`);
    if (this.isRunning) this.stop("kill");
    this.disk.wipe();
    this.isPresent = false;
    this.identity = null;
    this.hasRun = false;
    this.hasLost = false;
    this.hasFlipped = false;
    this.isWiped = false;
    this.isRolledBack = false;
    this.copies = new DiskCopies();
    this.diskFaults.failing = null;
  }

  start(): void {
    assert(this.isPresent && !this.isRunning, "the node is absent or already running");
    this.isRunning = true;
    const { deps } = this;
    this.generation += 1;
    const { generation } = this;
    // The threshold for bulk deletions varies between nodes, which must not affect any result.
    const store = new KvStore(this.id === "n1" ? undefined : 0);
    const transport = deps.network.transportOf({
      id: this.id,
      presents: () => this.presents(),
      readAt: (name, at, done) => {
        if (generation === this.generation) this.disk.readAt(name, at, done);
      },
      unreachable: (peer) =>
        this.run(generation, () => this.life?.node.enqueue({ type: "unreachable", peer })),
    });
    // Without a service, the log has only the commands of the test.
    const raiseToBaseFormat = deps.onStart && baseFormatRaiser(store);
    const logWallClock = deps.wallClock && wallClockLogger(() => deps.wallClock(this));
    const options = {
      raft: {
        ...raftOptions(deps.options),
        id: this.id,
        bootstrap: this.bootstrap,
        leaseMs: this.leaseMs,
      },
      random: new Prng(`${deps.seed}/raft/${this.id}/${generation}`),
      snapshots: {
        entries: deps.options.snapshotEntries,
        logBytes: deps.options.snapshotLogBytes ?? 1_000_000,
        trailingEntries: deps.options.trailingEntries,
      },
      segmentBytesMax: deps.options.segmentBytesMax,
      batchBytesMax: deps.options.batchBytesMax,
      isArchived: deps.isArchived,
      // Each start writes log format 1 first, as after an upgrade.
      allowsFiller: () => store.commands > 0,
      disk: this.disk,
      runtime: this.clock.runtime((action) => this.run(generation, action)),
      transport: this.watched(transport),
      machine: store,
      beforeProposal: (raft, now) => {
        raiseToBaseFormat?.(raft, now);
        logWallClock?.(raft, now);
      },
      onConfiguration: () => {},
      onChange: (now: RaftStatus, before: RaftStatus) => this.onChange(now, before),
      onSnapshot: (event: SnapshotEvent) => {
        this.trace(`${this.id} snapshot ${JSON.stringify(event)}`);
        if (event.type === "installed") this.noteInstalled();
        assert(
          event.type !== "damaged" || this.hasFlipped,
          "an intact file was reported as damaged",
        );
      },
    };
    openData(this, options, ({ opened, identity }, peerRegistry) => {
      if (generation !== this.generation) return;
      const { node, raft, wal, scrub, headroom, start, commit } = opened;
      this.identity = identity;
      this.hasLost = identity.since === null || this.isRolledBack;
      const jobs = new Jobs(options.runtime, () => this.onJob());
      this.life = { node, raft, store, wal, scrub, headroom, start, commit, jobs };
      this.noteStart(opened);
      deps.onStart?.(this, this.life);
      node.start(jobs.runDue);
      jobs.every("the scrub", SCRUB_STEP_MS, () => scrub.step());
      jobs.every("the free space check", HEADROOM_CHECK_INTERVAL_MS, () => headroom.check());
      const { id, copies } = this;
      const { network } = deps;
      const run = (action: () => void) => this.run(generation, action);
      const presents = () => this.presents();
      network.connect(
        id,
        createReceiver({ id, node, peerRegistry, network, copies, run, presents }),
      );
      this.sayHello();
      jobs.every("hello", HELLO_MS, () => this.sayHello());
      deps.onEvent(this);
    });
  }

  private watched(transport: Transport): Transport {
    return {
      ...transport,
      send: (to, messages) => {
        for (const message of messages) this.deps.onSend?.(this, message);
        transport.send(to, messages);
      },
    };
  }

  private noteStart({ raft, notes }: RepairResult<KvResult>["opened"]): void {
    const { sometimes } = this.deps;
    if (raft.core.snapshot !== null) sometimes?.saw("a node started from a snapshot");
    if (notes.some((note) => note.includes("ended in an incomplete append"))) {
      sometimes?.saw("a torn append was truncated at startup");
    }
  }

  private noteInstalled(): void {
    const { sometimes } = this.deps;
    sometimes?.saw("a snapshot was installed");
    const { configuration } = must(coreOf(this).snapshot, "the installed snapshot is missing");
    if (isJoint(configuration)) sometimes?.saw("a snapshot carried a joint configuration");
    if (this.epoch > 0 && !isVoter(configuration, this.id)) {
      sometimes?.saw("a joining node got a snapshot");
    }
  }

  private onChange(now: RaftStatus, before: RaftStatus): void {
    const recovering = now.isRecovering ? " recovering" : "";
    this.trace(`${now.id} ${now.role} term=${now.term} of ${now.leader}${recovering}`);
    this.deps.onChange?.(this, now);
    if (before.role === "leader" && now.role !== "leader") this.noteDeposed(before, now);
    if (now.isRolledBack && !before.isRolledBack) this.startRecovering();
    if (!before.isRecovering || now.isRecovering) return;
    const { life, identity, disk } = this;
    const since = must(now.recoveredIndex, "recovery ended without a recovery entry");
    const recovered = { ...must(identity, "the node is not running"), since };
    must(life, "the node is not running").wal.write(null, () => {
      // The node may have detected further data loss during the write.
      if (coreOf(this).recovering !== null || coreOf(this).isRolledBack) return;
      writeIdentity(disk, recovered, () => {
        this.identity = recovered;
        this.hasLost = false;
        const how = this.isRolledBack ? "a rolled-back" : this.isWiped ? "a wiped" : "a damaged";
        this.isWiped = false;
        this.isRolledBack = false;
        this.deps.sometimes?.saw(`${how} node completed recovery`);
      });
    });
  }

  private startRecovering(): void {
    const incarnation = `${this.id}.${this.generation}.${++this.recoveries}`;
    const recovering = recoveringIdentity(
      must(this.identity, "the node is not running"),
      incarnation,
    );
    writeIdentity(this.disk, recovering, () => {
      this.identity = recovering;
      const { incarnation } = recovering;
      must(this.life, "the node is not running").node.enqueue({ type: "recover", incarnation });
    });
  }

  private noteDeposed(before: RaftStatus, now: RaftStatus): void {
    const { sometimes, events } = this.deps;
    if (this.diskFaults.hangs) sometimes?.saw("a hung disk deposed its leader");
    else if (now.term === before.term) sometimes?.saw("a leader without a quorum stepped down");
    if (events.now - this.clock.wokeAt < TICK_MS) sometimes?.saw("a paused leader woke up deposed");
  }

  /** Wipes the disk, rolls it back, or flips one bit. The process must be down. */
  lose(how: "disk" | "bit" | "copy"): void {
    assert(!this.isRunning, "the node is still running");
    this.hasLost = true;
    this.lostDisk = this.disk.fork(() => {});
    this.copies.heard.clear();
    if (how === "copy") {
      this.isRolledBack = true;
      this.trace(`${this.id} is rolled back to a copy`);
      this.copies.rollBack(this.disk);
      return;
    }
    if (how === "disk") {
      this.isWiped = true;
      this.trace(`${this.id} is wiped`);
      this.disk.wipe();
      return;
    }
    const names = this.disk.list().filter((name) => this.disk.read(name).length > 0);
    if (names.length === 0) return;
    const name = this.random.pick(names);
    const bytes = this.disk.read(name);
    const bit = this.random.below(8 * bytes.length);
    bytes[bit >> 3] = (bytes[bit >> 3] ?? 0) ^ (1 << (bit & 7));
    this.trace(`${this.id} ${name}: bit ${bit} flips`);
    this.hasFlipped = true;
    this.disk.corrupt(name, bytes);
  }

  /** Kills the process. `power` also loses unsynced data. */
  stop(how: "kill" | "power"): void {
    this.trace(`${this.id} ${how}`);
    this.copies.age = this.age;
    this.life = null;
    this.isRunning = false;
    this.generation += 1;
    this.diskFaults.reset();
    this.clock.reset();
    this.deps.network.connect(this.id, null);
    if (how === "kill") this.deps.network.endConnections(this.id);
    if (how === "power") this.disk.powerCut(this.random);
    else this.disk.kill(this.random);
  }

  /** Null if the node is down or recovering. */
  private get age(): DiskAge | null {
    const since = this.identity?.since ?? null;
    if (this.life === null || since === null || this.hasLost) return null;
    return { since, start: this.life.start };
  }

  /** Pauses the process or suspends the machine. Messages are queued until the pause ends. */
  pause(ms: number, isAsleep: boolean): void {
    if (this.life === null || this.clock.isPaused) return;
    this.trace(`${this.id} ${isAsleep ? "sleep" : "pause"} ${ms}`);
    this.clock.pause(ms, isAsleep);
  }

  hangDisk(): void {
    this.trace(`${this.id} disk hangs`);
    this.diskFaults.hangs = true;
  }

  /** Runs `action` now or after a pause, unless the process has exited by then. */
  run(generation: number, action: () => void): void {
    if (generation !== this.generation) return;
    if (this.clock.isPaused) return this.clock.hold(() => this.run(generation, action));
    action();
    if (this.life !== null) this.deps.onEvent(this);
  }

  private sayHello(): void {
    const { network } = this.deps;
    const sender = this.presents();
    for (const { id } of coreOf(this).configuration.members) {
      if (id !== this.id) network.deliver(this.id, id, (receiver) => receiver.hello(sender));
    }
  }

  presents(): Sender {
    const { incarnation, since } = must(this.identity, "the node is not running");
    const { start } = must(this.life, "the node is not running");
    const { id: from, epoch } = this;
    this.deps.network.present(from, incarnation);
    return { from, incarnation, since, start, epoch, peerUrl: `http://${from}.test` };
  }

  /** As in production, the process exits immediately and sends no more messages. */
  failDisk(complete: CompleteOperation): void {
    this.trace(`${this.id} a disk operation fails`);
    const log = this.life?.raft.core.log;
    if (this.leads && log !== undefined && log.lastIndex > log.durable) {
      this.deps.sometimes?.saw("a disk write failed on a leader with entries in flight");
    }
    complete("failed");
    this.diskFaults.failing = null;
    this.stop("kill");
    this.deps.onDeath?.(this);
  }

  get leads(): boolean {
    return this.life?.raft.core.role.kind === "leader";
  }
}

/** The leader with the highest term, or null if there is none. */
export function leaderOf(nodes: readonly SimNode[]): SimNode | null {
  let leader: SimNode | null = null;
  for (const node of nodes) {
    if (!node.isUp || coreOf(node).role.kind !== "leader") continue;
    if (leader === null || coreOf(node).term > coreOf(leader).term) leader = node;
  }
  return leader;
}

/** The Raft core of a running node. */
export function coreOf(node: SimNode) {
  return must(node.life, "running").raft.core;
}
