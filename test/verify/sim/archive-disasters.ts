/**
 * Loses a simulated cluster several times, at any moment: during faults, uploads and clean stops.
 * It returns from a restore, or from older copies of its disks. Every answer of the location must
 * be exact, and it may refuse only a state that it lacks. The operator follows the advice at forks.
 */
import { basename } from "node:path";
import type { Archiver } from "../../../src/backup/writing/archiver.ts";
import { readStored } from "../../../src/backup/reading/backup-file.ts";
import { Identities } from "../../../src/backup/reading/decryption.ts";
import { inspectLocation } from "../../../src/backup/reading/inspect-location.ts";
import { replay } from "../../../src/backup/reading/replay-line.ts";
import { selectTimeline } from "../../../src/backup/reading/select-timeline.ts";
import { listTimelines } from "../../../src/backup/layout/timelines.ts";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { makeEntry } from "../../../src/core/raft/entry.ts";
import { assert } from "../../../src/lib/assert.ts";
import { AmbiguousArgumentError, OperatorError } from "../../../src/lib/operator-error.ts";
import { writeInitialState } from "../../../src/server/bootstrap/initial-state.ts";
import { originOf } from "../../../src/server/bootstrap/origin-file.ts";
import { key } from "../../core/kv/fixtures.ts";
import type { Prng } from "../../support/prng.ts";
import { heldBy } from "./archive-oracle.ts";
import type { ArchiveState } from "./archive-rare-states.ts";
import type { SimLocation } from "./backup-location.ts";
import { SimDisk } from "./disk.ts";
import type { EventQueue } from "./events.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";
import type { SimNode } from "./sim-node.ts";

export const START = Date.UTC(2026, 4, 4, 12);
/** A logged clock may drift by 10 ms, and is rounded. */
export const TOLERANCE_MS = 12;
const STOP_MS = 8_000;
const LAST_FAULTS_MAX = 4;
const LAST_FAULTS = ["crash", "crash", "partition", "target", "target", "target"];

/** The life of a cluster between two disasters. */
export interface Era {
  readonly cluster: string;
  readonly origin: ReturnType<typeof originOf> | null;
  /** A diverged writer makes the replay refuse intact files. */
  hasDiverged?: boolean;
  readonly startedAt: number;
  /** The true state after each revision. It was written between `sentAt` and `appliedAt`. */
  readonly truth: Map<
    number,
    { digest: string; commands: number; sentAt: number; appliedAt: number }
  >;
}

/** The cluster that the disasters strike. Its nodes belong to the last of `eras`. */
export interface Victim {
  readonly eras: Era[];
  readonly nodes: readonly SimNode[];
  readonly location: SimLocation;
  readonly events: EventQueue;
  readonly random: Prng;
  readonly archivers: ReadonlyMap<string, Archiver>;
  readonly lines: readonly string[];
  readonly sometimes: RareStateCounter<ArchiveState>;
  inject(fault: string): void;
  run(ms: number, isWriting: boolean): Promise<void>;
  awaitHealthy(): Promise<void>;
  readonly trace: (line: string) => void;
}

export const valueOf = (store): number => Number(Buffer.from(store.get(key("now"))?.value ?? "0"));

export class Disasters {
  readonly #victim: Victim;
  readonly #copies = [];
  /** Whether each restore so far has continued the latest cluster. */
  #isOneLine = true;
  /** How many restores have met a fork. */
  #forks = 0;

  constructor(victim: Victim) {
    this.#victim = victim;
  }

  async run(): Promise<void> {
    const victim = this.#victim;
    const { random, nodes, location } = victim;
    for (let left = random.between(2, 4); left > 0; left--) {
      const isRollback = random.chance(40);
      if (isRollback) await this.#copyDisks();
      await this.#strike();
      location.era++;
      await victim.run(random.between(1_000, 5_000), false);
      await this.#checkLatest();
      await this.#checkHeld(victim.eras.length - 1);
      if (isRollback) this.#rollBack();
      else await this.#restore();
      for (const node of nodes) node.start();
      // The next disaster may strike before the first backup.
      if (left > 1 && random.chance(30)) continue;
      victim.inject(random.pick(["none", "crash", "partition", "target"]));
      await victim.run(3_100, random.chance(70));
      await victim.awaitHealthy();
      await victim.run(500, true);
      await victim.awaitHealthy();
      await this.#checkLatest();
    }
    if ([...location.files.keys()].some((name) => name.endsWith("-fork.start")))
      victim.sometimes.saw("a rolled-back cluster marked its generation as a fork");
    await this.#checkAll();
    for (let left = 3; left > 0; left--) victim.inject("file");
    await this.#checkAll();
  }

  async #copyDisks(): Promise<void> {
    const victim = this.#victim;
    const { random, nodes, eras } = victim;
    await victim.run(random.between(0, 500), true);
    this.#copies.push({ era: eras.at(-1), disks: nodes.map(({ disk }) => disk.copy()) });
    // Nothing could reveal a rollback that loses only writes which were never archived.
    for (const { size } = eras.at(-1).truth; eras.at(-1).truth.size < size + 3; )
      await victim.run(random.between(100, 1_500), true);
    await victim.awaitHealthy();
  }

  /** Ends all nodes while faults are active. */
  async #strike(): Promise<void> {
    const victim = this.#victim;
    const { random, nodes, location } = victim;
    const faults = random.below(LAST_FAULTS_MAX + 1);
    const targetFault = random.pick([null, "slow", "clogged", "clogged"]);
    await victim.run(random.between(0, 1_000), true);
    for (const { id } of targetFault === null ? [] : nodes) location.faults.set(id, targetFault);
    for (let left = faults; left > 0; left--) {
      victim.inject(random.pick(LAST_FAULTS));
      await victim.run(random.between(0, 2_500), true);
    }
    if (random.chance(40)) {
      // The other faults of the location end too soon to make a stopping node give up.
      if (faults === LAST_FAULTS_MAX) for (const { id } of nodes) location.faults.set(id, "down");
      await this.#stop(faults === 0 && targetFault !== "clogged");
    }
    victim.trace("all nodes are lost");
    for (const node of nodes) if (node.isRunning) node.stop("power");
    location.faults.clear();
  }

  /** Stops all nodes cleanly. Each archives what it has acknowledged, or says what is missing. */
  async #stop(isCalm: boolean): Promise<void> {
    const victim = this.#victim;
    const { random, nodes, archivers, events, lines, location, eras } = victim;
    const stopped = [];
    const since = lines.length;
    victim.trace("all nodes begin to stop");
    for (const node of nodes.filter(({ isUp }) => isUp)) {
      const { store } = node.life;
      const drained = Promise.withResolvers<void>();
      let revision = null;
      events.after(random.below(1_000), () => {
        revision = store.revision;
        drained.resolve();
      });
      void archivers
        .get(node.id)
        .flush(drained.promise, STOP_MS)
        .then(() => {
          stopped.push({ id: node.id, revision });
          node.stop("kill");
        });
    }
    await victim.run(random.below(1_000), true);
    // The power may fail during the stop.
    await victim.run(random.chance(25) ? random.below(2_000) : STOP_MS + 100, false);
    location.showAll();
    const held = await heldBy(location, eras.length - 1);
    for (const { id, revision } of stopped) {
      const warning = lines
        .slice(since)
        .find((line) => line.includes(`${id}: `) && line.includes("may be missing"));
      const [, first = revision + 1, last = revision] =
        /revisions (\d+) to (\d+)/.exec(warning) ?? [];
      const isWritten = [...eras.at(-1).truth].some(
        ([each, { sentAt }]) => each < Number(first) && sentAt > eras.at(-1).startedAt,
      );
      const isHeld = !isWritten || held.some(({ to }) => to >= Number(first) - 1);
      assert(isHeld && Number(last) >= revision, `${id} has stopped, and lost writes in silence`);
      assert(
        !isCalm || !isWritten || warning === undefined || held.some(({ to }) => to >= revision),
        `${id} has not archived its writes`,
      );
      if (warning === undefined) victim.sometimes.saw("a node stopped without missing writes");
      else victim.sometimes.saw("a stopping node warned of missing writes");
    }
  }

  #begin({ cluster, origin }, disks): void {
    const { eras, nodes, events } = this.#victim;
    eras.push({ cluster, origin, startedAt: events.now, truth: new Map() });
    for (const [at, node] of nodes.entries()) node.disk.restoreFiles(disks[at]);
  }

  #rollBack(): void {
    const { random, sometimes, trace } = this.#victim;
    const { era, disks } = random.chance(70) ? this.#copies.at(-1) : random.pick(this.#copies);
    trace(`all disks are rolled back into the era that began at ${era.startedAt}`);
    this.#begin(era, disks);
    this.#isOneLine = false;
    sometimes.saw("a cluster was rolled back");
  }

  async #restore(): Promise<void> {
    const { random, nodes, eras, events, location, sometimes, trace } = this.#victim;
    let content = null;
    const last = this.#lastEra();
    const file = random.chance(25) && random.pick(await location.reader.list());
    // A single file, as from `quorate backup`, does not tell which cluster has made it.
    if (file && location.files.get(file.name).isIntact)
      content = await readStored(location.reader, file, {});
    while (content === null) content = await this.#ask(await this.#drawName(), this.#drawPoint());
    const keeps = random.chance(30);
    const { index, term, time } = content.meta;
    const data = encodeCommand({ type: "bump", revision: 1e9 * events.now });
    const bump = makeEntry({ index: index + 1, term: term + 1, time, kind: "command", data });
    const log = { hardState: { term: term + 1, vote: null }, entries: keeps ? [] : [bump] };
    const frozen = content.store.freeze();
    const disks = [];
    for (const { identity } of nodes) {
      const disk = new SimDisk((_operation, complete) => queueMicrotask(complete));
      const chunks = frozen.chunks();
      const fresh = { ...identity, incarnation: `${identity.id}-1`, since: 0 };
      await writeInitialState(disk, "data", {
        identity: fresh,
        position: { index, term, time },
        chunks,
        log,
      });
      disks.push(disk.copy());
    }
    trace(`revision ${content.store.revision} of ${content.file} is restored (kept: ${keeps})`);
    this.#isOneLine &&= content.timeline === undefined || this.#eraOf(content.file) === last;
    this.#begin({ cluster: `c${eras.length}`, origin: originOf(content, keeps) }, disks);
    if (content.timeline === undefined) sometimes.saw("a cluster was restored from a single file");
    else sometimes.saw("a cluster was restored from the location");
  }

  /** The last era that has made a backup. */
  #lastEra(): Era {
    const { location, eras } = this.#victim;
    const backups = [...location.files].filter(([name]) => name.endsWith(".backup"));
    return eras[Math.max(...backups.map(([, { era }]) => era))];
  }

  /** The location, or the first advice at a fork, must lead to all that the last cluster stored. */
  async #checkLatest(): Promise<void> {
    const { location, eras } = this.#victim;
    const era = this.#lastEra();
    const held = (await heldBy(location, eras.indexOf(era))).at(-1);
    const forks = this.#forks;
    const answer = await this.#ask(undefined, "latest");
    // Only the first member knows the origin, and it may have been down.
    const names = [...location.files.keys()];
    const has = (cluster: string, end: string): boolean =>
      names.some((name) => name.startsWith(`quorate-${cluster}`) && name.endsWith(end));
    this.#isOneLine &&= eras.every(
      ({ cluster, origin }) => !origin || has(cluster, ".origin") || !has(cluster, ".backup"),
    );
    assert(!this.#isOneLine || forks === this.#forks, "a line of restores is a fork");
    // A rolled back cluster without a backup shows that the location's state is not the latest.
    const isUnfinished = eras
      .slice(eras.indexOf(era) + 1)
      .some((each) => each.cluster === era.cluster);
    if (answer === null)
      return assert(held.isBeforeHole || isUnfinished, "the latest state is refused");
    assert(this.#eraOf(answer.file) === era, "the latest state is from an abandoned timeline");
    assert(answer.store.revision >= held.to, `the location has revision ${held.to} too`);
  }

  /** Every revision that follows from the files of an era must be restorable. */
  async #checkHeld(era: number): Promise<void> {
    const { location, random, eras } = this.#victim;
    const all = eras[era].hasDiverged ? [] : await heldBy(location, era);
    for (const { name, from, to } of all.slice(-3)) {
      for (const revision of [random.between(from, to), to]) {
        const answer = await this.#ask(name, { revision });
        assert(
          answer !== null,
          `revision ${revision} of ${name} is refused, but the location has it`,
        );
      }
    }
  }

  async #checkAll(): Promise<void> {
    const { location, random } = this.#victim;
    for (let left = 20; left > 0; left--)
      await this.#ask(await this.#drawName(), this.#drawPoint());
    for (const timeline of await listTimelines(location.reader)) {
      const { periods } = await inspectLocation(timeline, new Identities(undefined), () => {});
      for (const { from, to } of periods) {
        const last = to.revision ?? from.revision;
        for (const revision of [
          from.revision,
          from.revision + random.below(last - from.revision + 1),
          last,
        ]) {
          const answer = await this.#ask(from.name, { revision });
          const isListed = answer !== null && this.#eraOf(answer.file) === this.#eraOf(from.name);
          assert(isListed, `revision ${revision} of ${from.name} is listed, but not restorable`);
        }
      }
    }
  }

  async #drawName(): Promise<string | undefined> {
    const { random, location } = this.#victim;
    const backups = await location.reader.list();
    return backups.length === 0 || random.chance(50) ? undefined : random.pick(backups).name;
  }

  /** Prefers the times around writes, because most of a run is idle. */
  #drawPoint() {
    const { random, eras } = this.#victim;
    const writes = [...random.pick(eras).truth];
    if (writes.length === 0 || random.chance(30)) return "latest";
    const [revision, { appliedAt }] = random.pick(writes);
    const at = new Date(START + appliedAt + random.below(random.pick([100, 4_000])));
    return random.chance(40) ? { revision } : { at };
  }

  /** Returns the restored state, or null after a refusal. Throws if it is not the requested one. */
  async #ask(name: string | undefined, to) {
    const { location, sometimes, trace } = this.#victim;
    const what = `a restore of ${name ?? "the location"} to ${JSON.stringify(to)}`;
    const options = { to };
    let answer = null;
    try {
      const all = await listTimelines(location.reader);
      const timeline = await selectTimeline(all, { from: "the location", name }, options);
      answer = timeline && (await replay(timeline, to, options));
    } catch (error) {
      if (!(error instanceof OperatorError)) throw error;
      trace(`${what}: ${error.message}`);
      if (error instanceof AmbiguousArgumentError) return this.#followAdvice(error, to);
    }
    sometimes.saw(answer === null ? "a restore was refused" : "a restore was exact");
    if (answer === null) return null;
    const problem = await this.#problemOf(answer, name, to);
    assert(
      problem === null,
      `${what} has revision ${answer.store.revision} from ${answer.file}: ${problem}`,
    );
    return answer;
  }

  /** Runs the command for each side, and returns the state of the one that is marked as in use. */
  async #followAdvice({ ambiguity }: AmbiguousArgumentError, to) {
    this.#forks++;
    this.#victim.sometimes.saw("a restore met a fork");
    let marked = null;
    for (const choice of ambiguity.choices) {
      const answer = await this.#ask(basename(choice.value), choice.to ?? to);
      if (choice.label.includes("in use")) marked = answer;
    }
    return marked;
  }

  async #problemOf(
    { store, file, earlyEnd, timeline },
    name: string | undefined,
    to,
  ): Promise<string | null> {
    const [era, value] = [this.#eraOf(file), valueOf(store)];
    const named = name === undefined ? era : this.#eraOf(name);
    if (store.revision !== (to.revision ?? store.revision)) return "that is another revision";
    if (value !== (era.truth.get(store.revision)?.sentAt ?? value))
      return "it never had that state";
    if (to === "latest") return era === named ? null : "that is another timeline";
    if (to.revision !== undefined)
      return value === (named.truth.get(to.revision)?.sentAt ?? value)
        ? null
        : "that is another timeline";
    const time = to.at.getTime() - START;
    const next = [...era.truth].find(([revision]) => revision > store.revision)?.[1];
    if (value > time + TOLERANCE_MS) return "it was written later";
    // The restore warns that it is the end of the archive, which it must then be.
    if (earlyEnd !== null) {
      this.#victim.sometimes.saw("a restore ended before the requested time");
      const held = await heldBy(this.#victim.location, this.#victim.eras.indexOf(era));
      const own = held.find((each) => each.name === basename(file));
      // A generation whose start is lost counts as another timeline, which has the later writes.
      const isCut = timeline.all.some(
        ({ backups: [first], listing }) =>
          this.#eraOf(first.name) === era &&
          first.generation > timeline.backups.at(-1).generation &&
          !listing.starts.some(({ generation }) => generation === first.generation),
      );
      return store.revision >= own.to || isCut ? null : "the location has more";
    }
    if ((next?.appliedAt ?? time) < time - TOLERANCE_MS) return "it was outdated";
    // The date of a backup has whole seconds, and an outage lasts longer.
    const running = this.#victim.eras.findLast(({ startedAt }) => startedAt <= time + 1_000);
    return era === running ? null : "another timeline was running then";
  }

  #eraOf(file: string): Era {
    const { location, eras } = this.#victim;
    return eras[location.files.get(basename(file)).era];
  }
}
