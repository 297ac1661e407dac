/**
 * Loses a simulated cluster several times. It returns from a restore, or from older copies of its
 * disks. Every answer of the location must be exact or refused, and all that an inspection lists
 * must be restorable.
 */
import { basename } from "node:path";
import { Identities } from "../../../src/backup/decryption.ts";
import { inspectLocation } from "../../../src/backup/inspect-location.ts";
import { replay } from "../../../src/backup/replay-line.ts";
import { selectTimeline } from "../../../src/backup/select-timeline.ts";
import { listTimelines } from "../../../src/backup/timelines.ts";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { downgradedChunks } from "../../../src/core/kv/snapshot/downgrade.ts";
import { makeEntry } from "../../../src/core/raft/entry.ts";
import { assert } from "../../../src/lib/assert.ts";
import { OperatorError } from "../../../src/lib/operator-error.ts";
import { writeInitialState } from "../../../src/server/bootstrap/initial-state.ts";
import { originOf } from "../../../src/server/bootstrap/origin-file.ts";
import { key } from "../../core/kv/fixtures.ts";
import type { Prng } from "../../support/prng.ts";
import type { SimLocation } from "./backup-location.ts";
import { SimDisk } from "./disk.ts";
import type { EventQueue } from "./events.ts";
import type { SimNode } from "./sim-node.ts";

export const START = Date.UTC(2026, 4, 4, 12);
/** A logged clock may drift by 10 ms, and is rounded. */
export const TOLERANCE_MS = 12;

/** The life of a cluster between two disasters. */
export interface Era {
  readonly cluster: string;
  readonly origin: ReturnType<typeof originOf>;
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
  readonly result: { exact: number; refused: number; restores: number; rollbacks: number };
  inject(fault: string): void;
  run(ms: number, isWriting: boolean): Promise<void>;
  awaitHealthy(): Promise<void>;
  readonly trace: (line: string) => void;
}

export const valueOf = (store): number => Number(Buffer.from(store.get(key("now"))?.value ?? "0"));

export class Disasters {
  readonly #victim: Victim;
  readonly #copies = [];
  /** The era in which each file was written. */
  readonly #writers = new Map<string, Era>();
  /** Whether each restore so far has continued the latest cluster. */
  #isOneLine = true;

  constructor(victim: Victim) {
    this.#victim = victim;
  }

  async run(): Promise<void> {
    const victim = this.#victim;
    const { random, nodes, eras } = victim;
    for (let left = random.between(2, 4); left > 0; left--) {
      await victim.run(random.between(0, 500), true);
      this.#copies.push({ era: eras.at(-1), disks: nodes.map(({ disk }) => disk.copy()) });
      // Nothing could reveal a rollback that loses only writes which were never archived.
      for (const { size } = eras.at(-1).truth; eras.at(-1).truth.size < size + 3; )
        await victim.run(random.between(100, 1_500), true);
      await victim.awaitHealthy();
      await victim.run(random.between(0, 300), true);
      for (const node of nodes) node.stop("power");
      await victim.run(random.between(1_000, 5_000), false);
      if (random.chance(40)) this.#rollBack();
      else await this.#restore();
      for (const node of nodes) node.start();
      victim.inject(random.pick(["none", "crash", "partition", "target"]));
      await victim.run(3_100, random.chance(70));
      await victim.awaitHealthy();
      await victim.run(500, true);
      await victim.awaitHealthy();
      await this.#checkLatest();
    }
    await this.#checkAll();
    for (let left = 3; left > 0; left--) victim.inject("file");
    await this.#checkAll();
  }

  #begin({ cluster, origin }, disks): void {
    const { eras, nodes, events } = this.#victim;
    this.#noteWriters();
    eras.push({ cluster, origin, startedAt: events.now, truth: new Map() });
    for (const [at, node] of nodes.entries()) node.disk.restoreFiles(disks[at]);
  }

  #rollBack(): void {
    const { random, result, trace } = this.#victim;
    const { era, disks } = random.chance(70) ? this.#copies.at(-1) : random.pick(this.#copies);
    trace(`all disks are rolled back into the era that began at ${era.startedAt}`);
    this.#begin(era, disks);
    this.#isOneLine = false;
    result.rollbacks++;
  }

  async #restore(): Promise<void> {
    const { random, nodes, eras, events, result, trace } = this.#victim;
    let content = null;
    while (content === null) content = await this.#ask(await this.#drawName(), this.#drawPoint());
    const keeps = random.chance(30);
    const { index, term, time } = content.meta;
    const data = encodeCommand({ type: "bump", revision: 1e9 * events.now });
    const bump = makeEntry({ index: index + 1, term: term + 1, time, kind: "command", data });
    const log = { hardState: { term: term + 1, vote: null }, entries: keeps ? [] : [bump] };
    const frozen = content.store.freeze();
    const fields = { ...frozen.fields, ...(!keeps && { times: null }) };
    const disks = [];
    for (const { identity } of nodes) {
      const disk = new SimDisk((_operation, complete) => queueMicrotask(complete));
      const chunks = downgradedChunks(frozen.view, fields) ?? frozen.chunks();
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
    // A parent with a backup from the future seems to be running still.
    const isDatedAhead = content.timeline.backups.at(-1).at > START + events.now;
    this.#isOneLine &&= this.#eraOf(content.file) === eras.at(-1) && !isDatedAhead;
    this.#begin({ cluster: `c${eras.length}`, origin: originOf(content, keeps) }, disks);
    result.restores++;
  }

  async #checkLatest(): Promise<void> {
    const answer = await this.#ask(undefined, "latest");
    assert(answer !== null || !this.#isOneLine, "a single line of restores is not followed");
    const { revision } = this.#victim.nodes[0].life.store;
    const isLatest =
      answer?.store.revision === revision && this.#eraOf(answer.file) === this.#victim.eras.at(-1);
    assert(answer === null || isLatest, "the latest state is from an abandoned timeline");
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
    const { location, result, trace } = this.#victim;
    const what = `a restore of ${name ?? "the location"} to ${JSON.stringify(to)}`;
    const options = { to };
    let answer = null;
    try {
      const all = await listTimelines(location.reader);
      const timeline = selectTimeline(all, { from: "the location", name }, options);
      answer = timeline && (await replay(timeline, to, options));
    } catch (error) {
      if (!(error instanceof OperatorError)) throw error;
      trace(`${what}: ${error.message}`);
    }
    const isRefused = answer === null || answer.earlyEnd !== null;
    result[isRefused ? "refused" : "exact"]++;
    if (isRefused) return null;
    const problem = this.#problemOf(answer, name, to);
    assert(
      problem === null,
      `${what} has revision ${answer.store.revision} from ${answer.file}: ${problem}`,
    );
    return answer;
  }

  #problemOf({ store, file }, name: string | undefined, to): string | null {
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
    if ((next?.appliedAt ?? time) < time - TOLERANCE_MS) return "it was outdated";
    // The date of a backup has whole seconds, and an outage lasts longer.
    const running = this.#victim.eras.findLast(({ startedAt }) => startedAt <= time + 1_000);
    return era === running ? null : "another timeline was running then";
  }

  #eraOf(file: string): Era {
    this.#noteWriters();
    return this.#writers.get(basename(file));
  }

  #noteWriters(): void {
    const { location, eras } = this.#victim;
    for (const name of location.files.keys())
      if (!this.#writers.has(name)) this.#writers.set(name, eras.at(-1));
  }
}
