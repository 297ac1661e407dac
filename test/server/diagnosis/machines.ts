/**
 * Machines that start as the server does, on simulated disks. Identities, decisions, storage and
 * Raft are the real ones. The calls of a node without data are direct, instead of over HTTP.
 */
import { markJoined, mayStart, writeIdentity } from "../../../src/core/driver/identity.ts";
import { openOrRepair, recoveringIdentity } from "../../../src/core/driver/repair.ts";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { KvStore } from "../../../src/core/kv/store.ts";
import { isRecovering } from "../../../src/core/raft/recovering.ts";
import { memberOf } from "../../../src/core/raft/membership.ts";
import { DamageError, StorageError } from "../../../src/core/storage/storage-error.ts";
import { canRebuild, damageAdvice } from "../../../src/server/bootstrap/diagnosis/at-start.ts";
import { classifyNodeFiles } from "../../../src/server/bootstrap/directory/file-names.ts";
import { loadOrCreateIdentity } from "../../../src/server/bootstrap/load-identity.ts";
import { LocalIdentity } from "../../../src/server/bootstrap/local-identity.ts";
import * as damage from "../../../src/server/damage.ts";
import { openPeerRegistry, recordMembership } from "../../../src/server/members/member-records.ts";
import { OPTIONS } from "../../core/repair/cluster.ts";
import { Prng } from "../../support/prng.ts";
import { SimDisk } from "../../verify/sim/disk.ts";
import { DiskCopies } from "../../verify/sim/disk-copies.ts";
import { EventQueue } from "../../verify/sim/events.ts";
import { SimNetwork } from "../../verify/sim/network.ts";
import { raftOptions } from "../../verify/sim/options.ts";
import { createReceiver } from "../../verify/sim/receiver.ts";
import { SimClock } from "../../verify/sim/sim-clock.ts";
import { Jobs } from "../../../src/lib/jobs.nodejs.ts";

export const urlOf = (id) => `http://${id}.test:5001`;
const TIMEOUT_MS = 20_000;

/** Ends a simulated process, in place of `process.exit`. */
class Exit extends Error {}

export class Site {
  events = new EventQueue();
  machines: Machine[] = [];
  #networks = new Map();
  #waiting = new Set();

  constructor(seed) {
    this.random = new Prng(seed);
  }

  /** `founders` is `--initial-cluster`, or null for `--join`. */
  add(id, founders, files = new Map()) {
    const machine = new Machine(this, id, founders);
    machine.disk.restoreFiles(files);
    this.machines.push(machine);
    return machine;
  }

  machine(id) {
    return this.machines.find((each) => each.id === id);
  }

  /** Nodes refuse messages from other clusters, so each cluster gets its own network. */
  networkOf(cluster) {
    if (!this.#networks.has(cluster))
      this.#networks.set(cluster, new SimNetwork(this.events, this.random, { options: OPTIONS }));
    return this.#networks.get(cluster);
  }

  get leaders() {
    return this.machines.filter(({ core }) => core?.role.kind === "leader");
  }

  /** Whether all machines are full members of one cluster, and have applied its whole log. */
  get isConverged() {
    const [leader] = this.leaders;
    if (!leader || leader.core.configuration.members.some((it) => it.isJoining)) return false;
    return this.machines.every(
      ({ core, self }) =>
        core?.log.applied === leader.core.log.lastIndex &&
        core.leader === leader.id &&
        !isRecovering(self),
    );
  }

  /** Runs the simulation, and fails as soon as two clusters have a leader. */
  async runUntil(condition, ms = TIMEOUT_MS) {
    for (const end = this.events.now + ms; !condition(); await Promise.resolve()) {
      if (this.events.now > end) return false;
      if (!this.events.step()) this.events.after(1, () => {});
      for (const check of this.#waiting) check();
      if (new Set(this.leaders.map(({ self }) => self.cluster)).size > 1)
        throw new Error("there are two writable clusters");
    }
    return true;
  }

  async waitFor(what, condition) {
    if (await this.runUntil(condition)) return;
    const lines = this.machines.flatMap(({ id, said }) => said.map((line) => `${id}: ${line}`));
    throw new Error([`timed out: ${what}`, ...lines].join("\n"));
  }

  /** Resolves to the first truthy result, while something else runs the simulation. */
  when(probe) {
    return new Promise((resolve) => {
      const check = () => {
        const found = probe();
        if (found && this.#waiting.delete(check)) resolve(found);
      };
      this.#waiting.add(check);
    });
  }

  async write(key) {
    await this.waitFor("a leader", () => this.leaders.length > 0);
    const [{ node, store }] = this.leaders;
    const put = { type: "put", key, value: Buffer.from(key), conditions: [] };
    node.submit([encodeCommand({ ...put, returnPrevious: false })], () => {});
    await this.waitFor(`${key} is written`, () => store.get(key) !== null);
  }
}

export class Machine {
  /** The warnings and errors of all its processes. */
  said: string[] = [];
  /** Why the last process has exited, or null. */
  refusal = null;
  joinsAsLearner = false;
  core = null;
  #generation = 0;

  constructor(site, id, founders) {
    Object.assign(this, { site, id, founders });
    this.disk = new SimDisk((_, complete) => site.events.after(1, () => this.#run(complete)));
    const say = (line) => void this.said.push(line);
    const fatal = (line) => {
      throw new Exit(line);
    };
    this.log = { info: () => {}, warn: say, error: say, fatal };
  }

  get config() {
    const { id, founders } = this;
    const initialCluster = founders && new Map(founders.map((each) => [each, urlOf(each)]));
    const initialClusterState = founders ? "new" : "existing";
    const own = { name: id, peerUrl: urlOf(id), dataDir: `/data/${id}` };
    return { ...own, join: [], initialCluster, initialClusterState };
  }

  start() {
    this.refusal = null;
    void this.#start().catch((error) => {
      if (!(error instanceof StorageError)) throw error;
      const { disk, config } = this;
      const advice = error instanceof DamageError ? damageAdvice(disk, config, error.message) : "";
      this.#exit(`${error.message}. ${advice}`);
    });
  }

  kill() {
    this.#generation++;
    if (this.core) this.site.networkOf(this.self.cluster).connect(this.id, null);
    this.core = this.peerRegistry = null;
    this.disk.kill(this.site.random);
  }

  async stop() {
    let isDone = this.core === null;
    if (!isDone) this.node.commitRecorder.finish(() => (isDone = true));
    await this.site.waitFor(`${this.id} stops`, () => isDone);
    this.kill();
  }

  #exit(message) {
    this.refusal = message;
    this.said.push(message);
    this.kill();
  }

  #run(action, generation = this.#generation) {
    try {
      if (generation === this.#generation) action();
    } catch (error) {
      if (!(error instanceof Exit)) throw error;
      this.#exit(error.message);
    }
  }

  async #start() {
    const { site, id, disk, log } = this;
    const generation = this.#generation;
    const run = (action) => this.#run(action, generation);
    const self = new LocalIdentity(await this.#identity(), urlOf(id));
    const peerRegistry = await openPeerRegistry(disk, log);
    Object.assign(this, { self, peerRegistry, store: new KvStore() });
    const network = site.networkOf(self.cluster);
    const presents = () => {
      const { incarnation, since, epoch, peerUrl } = self;
      network.present(id, incarnation);
      return { from: id, incarnation, since, start: this.opened.start, epoch, peerUrl };
    };
    const clock = new SimClock(site.events);
    const runtime = clock.runtime(run);
    const readAt = (...call) => run(() => disk.readAt(...call));
    await this.#open(runtime, network.transportOf({ id, presents, readAt, unreachable() {} }));
    if (!self.joined) await this.#confirmFirstStart(presents);
    const { node, raft } = this.opened;
    Object.assign(this, { node, core: raft.core });
    const receiver = { id, node, peerRegistry, network, copies: new DiskCopies(), run, presents };
    network.connect(id, createReceiver(receiver));
    node.commitRecorder.start();
    node.start();
    const sayHello = () => {
      const sender = presents();
      for (const { id: to } of raft.core.configuration.members)
        if (to !== id) network.deliver(id, to, (peer) => peer.hello(sender));
    };
    sayHello();
    new Jobs(runtime).every("hello", 200, sayHello);
  }

  async #open(runtime, transport) {
    const { site, id, disk, config, log, self } = this;
    const options = {
      disk,
      runtime,
      transport,
      machine: this.store,
      random: site.random,
      identity: self.identity,
      newIncarnation: () => `${id}.${site.random.below(1e9)}`,
      canRebuild: (found) => canRebuild(disk, config, found),
      raft: { ...raftOptions(OPTIONS), id, bootstrap: self.bootstrap, leaseMs: 0 },
      snapshots: { entries: 1e6, logBytes: 1e6, trailingEntries: 3 },
      segmentBytesMax: 1e6,
      onSnapshot: () => {},
      onConfiguration: (now) => recordMembership(this, now),
      onChange: (now, before) => {
        if (now.isRolledBack && !before.isRolledBack) damage.beginRecovery(this, config, log);
        if (before.isRecovering && !now.isRecovering) damage.endRecovery(this, now, log);
      },
    };
    const result = await new Promise((resolve) => openOrRepair(options, resolve));
    if (result instanceof StorageError) throw result;
    this.opened = result.opened;
    self.setIdentity(result.identity);
    damage.reportOpenedData({ ...result, self, peerRegistry: this.peerRegistry }, config, log);
  }

  async #identity() {
    const { site, disk, config, log, founders } = this;
    if (classifyNodeFiles(disk.list()) === "no-identity") throw new DamageError("no identity.json");
    const joinViaPeerPort = (incarnation) => this.#join(incarnation);
    const stored = await loadOrCreateIdentity(disk, config, { log, joinViaPeerPort });
    const running = site.machines.filter(({ id, core }) => core && founders?.includes(id));
    // After a restore or a swap, the cluster's id does not follow from the settings.
    if (stored.joined || running.every(({ self }) => self.cluster === stored.cluster))
      return stored;
    const joined = await this.#join(stored.incarnation);
    await new Promise((resolve) => writeIdentity(disk, joined, resolve));
    return joined;
  }

  #join(incarnation) {
    const { site, id } = this;
    let askedAt = -Infinity;
    return site.when(() => {
      const [leader] = site.leaders;
      if (!leader || site.events.now < askedAt + 50) return null;
      askedAt = site.events.now;
      const { configuration: bootstrap, isCommitted } = leader.node.currentMembers();
      if (!isCommitted || bootstrap.outgoing.length > 0) return null;
      const member = memberOf(bootstrap, id);
      const add = { id, peerUrl: urlOf(id), incarnation, isJoining: !this.joinsAsLearner };
      if (!member) return leader.node.change([{ type: "add", ...add }], () => {});
      const since = member.incarnation === incarnation ? member.epoch : null;
      const shared = { cluster: leader.self.cluster, voters: bootstrap.voters.length, bootstrap };
      return { ...shared, id, incarnation, joined: false, since };
    });
  }

  async #confirmFirstStart(presents) {
    const { site, id, disk, self } = this;
    const { voters } = self.bootstrap;
    const ask = () => {
      const asked = site.machines.filter((it) => it !== this && voters.includes(it.id));
      const replies = asked.flatMap(({ id: peer, peerRegistry }) => {
        const known = peerRegistry?.incarnationOf(id) ?? presents().incarnation;
        return peerRegistry ? [[peer, { knowsAnother: known !== self.incarnation }]] : [];
      });
      const verdict = mayStart(voters, new Map(replies));
      return verdict !== "wait" && verdict;
    };
    let { identity } = self;
    if (self.since === 0 && (await site.when(ask)) === "lost") {
      identity = recoveringIdentity(identity, self.incarnation);
      this.opened.raft.startRecovering(self.incarnation);
    }
    self.setIdentity({ ...identity, joined: true });
    const problem = damage.unrecoverableError(this, this.config);
    if (problem !== null) throw problem;
    await new Promise((resolve) => markJoined(disk, identity, resolve));
  }
}
