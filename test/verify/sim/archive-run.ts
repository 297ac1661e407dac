/**
 * Simulates three nodes that keep backups and a log archive, while nodes crash, clocks jump, one
 * node diverges and the location fails. It checks two properties. A restore gives the exact state,
 * and is refused only if the location lacks it. After the faults end, the latest state becomes
 * restorable in bounded time. Then the cluster is lost several times: see archive-disasters.ts.
 * A separate run checks that bursts leave no gap while the location works.
 */
import { memoryBetween } from "../../../src/backup/writing/archive-queue.ts";
import { surveyMsOf } from "../../../src/backup/writing/archive-steps.ts";
import { listTimelines } from "../../../src/backup/layout/timelines.ts";
import { replay } from "../../../src/backup/reading/replay-line.ts";
import { assert } from "../../../src/lib/assert.ts";
import { OperatorError } from "../../../src/lib/operator-error.ts";
import { ArchiveCluster } from "./archive-cluster.ts";
import { Disasters, START, TOLERANCE_MS, valueOf } from "./archive-disasters.ts";
import { heldBy } from "./archive-oracle.ts";

const FAULTS_MS = 10_000;
/** The time for a repair, besides the interval between surveys. */
const REPAIR_MS = 30_000;
const FAULTS = ["crash", "crash", "partition", "clock", "clock", "target", "file", "diverge"];
const BURST_FAULTS = ["none", "crash", "partition", "outage"];

export class ArchiveRun extends ArchiveCluster {
  #isWriting = true;

  /** Rejects if a property is violated. */
  async run(): Promise<void> {
    for (const node of this.nodes) node.start();
    this.#writeRepeatedly();
    // A clock that is behind from the very start cannot be told from an outage.
    await this.runFor(2_000);
    while (this.events.now < FAULTS_MS) {
      this.inject(this.random.pick(FAULTS));
      await this.runFor(this.random.between(50, 900));
      const revision = this.random.between(2, this.truth.size + 1);
      await this.#checkRestore(this.random.chance(50) ? "latest" : { revision });
    }
    await this.#endFaults();
    const files = [...this.location.files.keys()];
    await this.#awaitRestorable();
    for (let left = 15; left > 0; left--)
      await this.#checkRestore({ at: new Date(START + this.random.below(FAULTS_MS + 4_000)) });
    await this.#checkLaterTimes();
    const { backupMs, keep } = this.settings;
    if (keep * backupMs < FAULTS_MS) await this.#checkPruned(files);
    await new Disasters({
      eras: this.eras,
      nodes: this.nodes,
      location: this.location,
      events: this.events,
      random: this.random,
      sometimes: this.sometimes,
      archivers: this.archivers,
      lines: this.lines,
      inject: (fault) => this.inject(fault),
      run: async (ms, isWriting) => {
        this.#isWriting = isWriting;
        await this.runFor(ms);
        this.#isWriting = false;
      },
      awaitHealthy: () => this.#awaitHealthy(async () => true),
      trace: (line) => this.trace(line),
    }).run();
  }

  /** Writes many times what a queue holds. Rejects unless the archive gets every revision. */
  async runBursts(): Promise<void> {
    const random = this.random;
    const queueBytesMax = random.pick([300, 2_000, 8_000]);
    Object.assign(this.settings, { backupMs: 3_600_000, queueBytesMax });
    for (const node of this.nodes) node.start();
    await this.#awaitRestorable();
    for (let bursts = 3; bursts > 0; bursts--) {
      const faultAt = random.below(10);
      for (let step = 0; step < 10; step++) {
        if (step === faultAt) this.inject(random.pick(BURST_FAULTS));
        for (let left = random.between(1, 30); left > 0; left--) this.write();
        await this.runFor(random.between(1, 30));
        if (this.#hasFullQueue) this.sometimes.saw("a burst exceeded the memory of a queue");
      }
      await this.runFor(3_000);
      await this.#awaitRestorable();
    }
    const [{ to }] = await heldBy(this.location, 0);
    assert(to === this.truth.size + 1, `a burst has left a gap after revision ${to}`);
    for (let left = 5; left > 0; left--)
      await this.#checkRestore({ revision: random.between(1, to) });
  }

  /** Whether a node's unarchived entries exceed its queue's memory, even without their data. */
  get #hasFullQueue(): boolean {
    return this.nodes.some(({ id, isUp, life }) => {
      const archived = isUp ? this.archivers.get(id).archivedIndex : null;
      if (archived === null) return false;
      const { applied } = life.raft.core.log;
      const bytes = memoryBetween({ index: archived, offset: 0 }, { index: applied, offset: 0 });
      return bytes > this.settings.queueBytesMax;
    });
  }

  #writeRepeatedly(): void {
    if (this.#isWriting) this.write();
    const pauseMs = this.random.chance(3) ? 1_500 : this.random.between(1, 120);
    this.events.after(pauseMs, () => this.#writeRepeatedly());
  }

  /** Lets the last faults end, and rebuilds the diverged node, as an operator would. */
  async #endFaults(): Promise<void> {
    await this.runFor(4_000);
    this.#isWriting = false;
    const node = this.diverged;
    if (node === null) return;
    await this.runFor(3_000);
    node.stop("kill");
    node.lose("disk");
    this.diverged = null;
    node.start();
  }

  #awaitRestorable(): Promise<void> {
    return this.#awaitHealthy(
      async () => (await this.#checkRestore("latest")) === this.truth.size + 1,
    );
  }

  async #awaitHealthy(isConfirmed: () => Promise<boolean>): Promise<void> {
    const deadline = this.events.now + surveyMsOf(this.settings) + REPAIR_MS;
    for (;;) {
      await this.runFor(2_000);
      const isHealthy = [...this.archivers.values()].every(({ lagMs }) => lagMs === 0);
      if (isHealthy && (await isConfirmed())) return;
      assert(this.events.now < deadline, "the latest state has not become restorable");
    }
  }

  /** Once all clocks are right, no time may be refused. */
  async #checkLaterTimes(): Promise<void> {
    const at = new Date(START + this.events.now + 100);
    // A short retention could prune that time before it is checked.
    const { keep } = this.settings;
    this.settings.keep = 100;
    for (let left = 3; left > 0; left--) {
      this.write();
      await this.runFor(200);
    }
    await this.#awaitRestorable();
    assert((await this.#checkRestore({ at })) !== null, "a time after the faults is refused");
    this.settings.keep = keep;
  }

  async #checkPruned(files: readonly string[]): Promise<void> {
    const { backupMs, keep } = this.settings;
    await this.runFor((keep + 3) * backupMs);
    // A backup that has lost its label may be the newest one until its date has passed.
    const location = (await listTimelines(this.location.reader)).at(-1);
    const now = START + this.events.now;
    const unplaced = location?.backups.filter(({ label, at }) => label === null && at > now) ?? [];
    const left = files
      .filter((name) => /\.(backup|log)$/.test(name) && this.location.files.has(name))
      .filter((name) => !unplaced.some((backup) => backup.name === name));
    assert(left.length === 0, () => `old files are not pruned: ${left.join(", ")}`);
    assert((await this.#checkRestore("latest")) === this.truth.size + 1, "too much is pruned");
    if (files.some((name) => name.endsWith(".backup") && !this.location.files.has(name)))
      this.sometimes.saw("old files were pruned");
  }

  /** Returns the restored revision, or null after a refusal. */
  async #checkRestore(to): Promise<number | null> {
    const held = this.eras[0].hasDiverged ? [] : await heldBy(this.location, 0);
    const holder = held.findLast((each) => each.from <= to.revision && to.revision <= each.to);
    // A generation whose start is lost counts as another timeline, so the operator names a backup.
    const all = await listTimelines(this.location.reader);
    const location =
      all.find(({ backups }) => backups.some(({ name }) => name === holder?.name)) ?? all.at(-1);
    const replayed = await (location && replay(location, to, {}))?.catch((error: unknown) => {
      if (!(error instanceof OperatorError)) throw error;
      this.trace(`restore to ${JSON.stringify(to)}: ${error.message}`);
    });
    if (!replayed) {
      const isHeld = to === "latest" ? held.at(-1)?.isBeforeHole === false : holder !== undefined;
      assert(!isHeld, `a restore to ${JSON.stringify(to)} is refused, but the location has it`);
      this.sometimes.saw("a restore was refused");
      return null;
    }
    const { revision, liveKeys, digest, commands } = replayed.store;
    const [own, next] = [this.truth.get(revision), this.truth.get(revision + 1)];
    const what = `a restore to ${JSON.stringify(to)} has revision ${revision}`;
    const value = valueOf(replayed.store);
    const isTrue = revision === 1 ? liveKeys === 0 : liveKeys === 1 && value === own?.sentAt;
    assert(isTrue, `${what}, in a state that the cluster never had`);
    assert(revision === (to.revision ?? revision), what);
    // A backup may have further commands that have not changed the revision.
    if (commands === own?.commands) assert(digest === own.digest, `${what}, with another digest`);
    if (to === "latest" || replayed.earlyEnd !== null)
      assert(revision >= (held.at(-1)?.to ?? 0), `${what}, but the location has more`);
    if (to.at instanceof Date) {
      const time = to.at.getTime() - START;
      assert((own?.sentAt ?? 0) <= time + TOLERANCE_MS, `${what}, which was written later`);
      const isCurrent = (next?.appliedAt ?? time) >= time - TOLERANCE_MS;
      assert(isCurrent || replayed.earlyEnd !== null, `${what}, which was outdated`);
    }
    this.sometimes.saw("a restore was exact");
    return replayed.earlyEnd === null ? revision : null;
  }
}
