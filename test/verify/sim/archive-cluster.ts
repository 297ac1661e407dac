/** Three simulated nodes that archive to one location, and the faults that can strike them. */
import { setImmediate as othersHaveRun } from "node:timers/promises";
import { backupRankOf, NEEDS, tickMsOf } from "../../../src/backup/writing/archive-steps.ts";
import { Archiver } from "../../../src/backup/writing/archiver.ts";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { NO_QUOTA } from "../../../src/core/kv/state.ts";
import { assert } from "../../../src/lib/assert.ts";
import { put } from "../../core/kv/fixtures.ts";
import { Prng } from "../../support/prng.ts";
import { type Era, START, valueOf } from "./archive-disasters.ts";
import { type ArchiveState, newArchiveCounter } from "./archive-rare-states.ts";
import { SimLocation } from "./backup-location.ts";
import { EventQueue } from "./events.ts";
import { SimNetwork } from "./network.ts";
import { drawOptions, ELECTION_MS, type SimOptions } from "./options.ts";
import { RareStateCounter } from "./rare-state-counter.ts";
import { linksWhere } from "./schedule.ts";
import { leaderOf, SimNode, type SimProcess } from "./sim-node.ts";
import { SimServices } from "./sim-service.ts";

const IDS = ["n1", "n2", "n3"];
const TARGET_FAULTS = ["down", "down", "unconfirmed", "slow", "late", "clogged", "hanging"];
const RARE_BACKUPS: readonly (readonly [reason: string, state: ArchiveState])[] = [
  [NEEDS.divergence, "a backup began because of a divergence"],
  [NEEDS.gap, "a backup began because of a gap"],
  [NEEDS.damage, "a backup began because of a damaged file"],
  [NEEDS.backlog, "a backup began because of a backlog"],
];

export class ArchiveCluster {
  /** What has happened, for the report of a failure. */
  readonly lines: string[] = [];
  /** What the archivers have logged, at any level. */
  readonly messages: string[] = [];
  readonly sometimes = newArchiveCounter();
  readonly events = new EventQueue();
  readonly random: Prng;
  readonly settings;
  readonly #network: SimNetwork;
  readonly #services: SimServices;
  readonly location: SimLocation;
  readonly nodes: readonly SimNode[];
  readonly archivers = new Map<string, Archiver>();
  /** The nodes whose log a snapshot from the leader has replaced. */
  readonly snapshotReceivers = new Set<string>();
  readonly clockErrors = new Map<string, number>();
  readonly eras: Era[] = [{ cluster: "abcd", origin: null, startedAt: 0, truth: new Map() }];
  diverged: SimNode | null = null;
  #mayDiverge: boolean;

  /** `overrides` replaces options of the nodes that the seed would draw. */
  constructor(seed: string, overrides: Partial<SimOptions> = {}) {
    const random = new Prng(`${seed}/archive`);
    this.random = random;
    this.settings = {
      backupMs: random.pick([3_000, 3_600_000]),
      partMs: 200,
      keep: random.pick([2, 10]),
      queueBytesMax: random.pick([8_000, 1_000_000]),
    };
    const calm = { nodes: 3, lossPercent: 0, repeatPercent: 0, delayMaxMs: 5, slowDiskPercent: 0 };
    const roomy = { diskMaxMs: 3, linkMessagesMax: 1_000, windowMessages: 100 };
    const batches = { appendEntriesMax: 100, appendBytesMax: 10_000, snapshotChunkBytes: 10_000 };
    // A diverged leader would spread its state with a snapshot, and then outvote the correct node.
    this.#mayDiverge = random.chance(50);
    const snapshotEntries = this.#mayDiverge ? 10_000 : random.pick([10, 50]);
    const options = {
      ...drawOptions(random),
      ...calm,
      ...roomy,
      ...batches,
      snapshotEntries,
      ...overrides,
    };
    const [events, sometimes] = [this.events, new RareStateCounter()];
    const network = new SimNetwork(events, new Prng(`${seed}/network`), { options, sometimes });
    const wallClock = (node: SimNode) => this.#wallClockOf(node);
    this.#network = network;
    this.location = new SimLocation(events, new Prng(`${seed}/location`));
    const capacity = () => NO_QUOTA;
    this.#services = new SimServices({
      events,
      network,
      electionMs: ELECTION_MS,
      capacity,
      wallClock,
    });
    this.nodes = IDS.map((id) => {
      return new SimNode({
        id,
        ids: IDS,
        seed,
        options,
        events,
        network,
        wallClock,
        isArchived: true,
        onEvent: () => {},
        onStart: (node, life) => this.#start(node, life),
        onChange: (node, now) => this.#services.changed(node, now),
        trace: (line) => {
          if (line.includes('"installed"')) this.snapshotReceivers.add(id);
          if (!line.includes("snapshot")) this.trace(line);
        },
      });
    });
  }

  get truth(): Era["truth"] {
    return this.eras.at(-1).truth;
  }

  #start(node: SimNode, life: SimProcess): void {
    const { store } = life;
    this.#services.start(node, life);
    const service = this.#services.serviceOf(node);
    const { consistencyCheck: check } = service;
    const clock = this.#services.clockOf(node);
    store.listen((change) => {
      if (change !== "applied" || node === this.diverged || this.truth.has(store.revision)) return;
      const sentAt = valueOf(store);
      this.truth.set(store.revision, {
        digest: store.digest,
        commands: store.commands,
        sentAt,
        appliedAt: this.events.now,
      });
    });
    check.onCorruption(() => {
      assert(node === this.diverged, "a correct state was reported as corrupt");
      this.trace(`${node.id} is quarantined`);
      this.sometimes.saw("a diverged node was quarantined");
      life.node.retire();
    });
    let isTicking = false;
    const tickNow = () => {
      if (isTicking) return;
      isTicking = true;
      void archiver.tick().then(() => {
        isTicking = false;
        archiver.validate();
      });
    };
    const log = (line: string) => this.#log(node, line);
    const running = () => this.nodes.filter(({ isUp }) => isUp).map(({ id }) => id);
    const askPeers = async (field: keyof Archiver) => {
      await new Promise<void>((resolve) => clock.after(1, resolve));
      const peers = running().filter((id) => id !== node.id);
      return peers.flatMap((id) => this.archivers.get(id)[field] ?? []);
    };
    const archiver = new Archiver({
      source: {
        id: node.id,
        core: life.raft.core,
        node: life.node,
        store,
        disk: node.disk,
        wal: life.wal,
        mayPeerContinue: async (index) =>
          running().some((id) => (this.archivers.get(id).continuesFrom ?? Infinity) <= index),
        peerClaims: () => askPeers("uploadClaim"),
        peerArchivedIndexes: () => askPeers("archivedIndex"),
        fetchReports: async () => {},
        memberRetentions: () => [],
        isEncryptedByPeer: () => false,
        backups: service.backups,
        rank: () => backupRankOf(node.id, life.node.status().leader, running()),
        voters: () => IDS.length,
        clusterId: () => this.eras.at(-1).cluster,
        // With --restore-from, only the first member knows it.
        origin: () => (node.id === IDS[0] ? this.eras.at(-1).origin : null),
        isQuarantined: () => check.isCorrupt,
        isCatchingUp: () => service.isCatchingUp,
        peerMs: service.timeouts.peerMs,
        isConfirmed: (commands) => (check.agreed ?? 0) >= commands,
        divergences: () => check.divergences,
      },
      target: this.location.targetOf(node.id, clock),
      settings: this.settings,
      wallClock: () => this.#wallClockOf(node),
      log: { info: log, warn: log },
      clock,
      pause: () => new Promise((resolve) => clock.defer(resolve)),
      tickNow,
      signal: new AbortController().signal,
    });
    this.archivers.set(node.id, archiver);
    archiver.follow();
    const again = () => clock.after(tickMsOf(this.settings), () => (tickNow(), again()));
    again();
  }

  #log({ id }: SimNode, message: string): void {
    this.trace(`${id}: ${message}`);
    this.messages.push(message);
    for (const [reason, state] of RARE_BACKUPS)
      if (message.endsWith(reason)) this.sometimes.saw(state);
  }

  #wallClockOf({ id }: SimNode): number {
    return START + this.events.now + (this.clockErrors.get(id) ?? 0);
  }

  /** Writes the current time, padded to `bytes`. */
  write(bytes = 0): void {
    const command = encodeCommand(put("now", String(this.events.now).padEnd(bytes)));
    leaderOf(this.nodes)?.life.node.submit([command], () => {});
  }

  inject(fault: string): void {
    const random = this.random;
    const node = (random.chance(40) && leaderOf(this.nodes)) || random.pick(this.nodes);
    const later = (run: () => void) => this.events.after(random.between(200, 3_000), run);
    this.trace(`${fault} at ${node.id}`);
    if (fault === "crash" && node.isRunning) {
      node.stop(random.pick(["kill", "power"]));
      const { era } = this.location;
      later(() => node.isRunning || era !== this.location.era || node.start());
    } else if (fault === "outage") {
      for (const each of this.nodes) each.stop(random.pick(["kill", "power"]));
      for (const each of this.nodes) later(() => each.start());
    } else if (fault === "partition") {
      const at = IDS.indexOf(node.id);
      this.#network.partition(linksWhere(IDS.length, (from, to) => from === at || to === at));
      later(() => this.#network.heal());
    } else if (fault === "clock") {
      this.clockErrors.set(node.id, random.pick([1, -1]) * random.between(600_000, 86_400_000));
      later(() => this.clockErrors.delete(node.id));
    } else if (fault === "target") {
      const kind = random.pick(TARGET_FAULTS);
      for (const id of random.chance(50) ? IDS : [node.id]) this.location.faults.set(id, kind);
      later(() => this.location.faults.clear());
    } else if (fault === "file") {
      this.trace(this.location.damage());
    } else if (fault === "diverge" && node.isUp && this.#mayDiverge) {
      [this.diverged, this.#mayDiverge] = [node, false];
      this.eras.at(-1).hasDiverged = true;
      const { store } = node.life;
      store.apply(encodeCommand(put("stray", "bit")), store.clusterTime);
    }
  }

  async runFor(ms: number): Promise<void> {
    for (const end = this.events.now + ms; this.events.now < end; ) {
      this.events.step();
      if (!this.#services.hasSettled) continue;
      this.#services.hasSettled = false;
      await othersHaveRun();
    }
  }

  trace(line: string): void {
    this.lines.push(`${this.events.now} ${line}`);
  }
}
