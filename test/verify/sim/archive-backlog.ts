/**
 * Lets the archive fall behind, and then catch up over a link of limited bandwidth while the writes
 * continue. It checks the guarantee in docs/DESIGN-NOTES.md#the-log-archive.
 */
import { replay } from "../../../src/backup/reading/replay-line.ts";
import { listTimelines } from "../../../src/backup/layout/timelines.ts";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import { assert } from "../../../src/lib/assert.ts";
import { put } from "../../core/kv/fixtures.ts";
import { ArchiveCluster } from "./archive-cluster.ts";
import { valueOf } from "./archive-disasters.ts";
import { heldBy } from "./archive-oracle.ts";
import { leaderOf } from "./sim-node.ts";

/** A quarter of it can hold the backlog. */
const DISK_BYTES = 8_000_000;
const WRITES = { bytes: 1_000, perInterval: 4 };
/** The write rate, with the overhead of log entries. */
export const WRITE_BYTES_PER_MS = 22;
/** The time of a small backup, which is mostly the wait for the consistency check. */
const BACKUP_MS = 1_500;
const FEW_INTERVALS = 10;
/** A fault lasts for up to three seconds, and may be followed by an election. */
const FAULT_MS = 4_000;
const FAULTS = ["none", "crash", "crash", "outage", "partition", "clock"];

export class BacklogRun extends ArchiveCluster {
  /** The first violation of each rule. */
  readonly violations = new Map<string, string>();
  isWriting = true;
  /** The archive has every revision up to this one. */
  archivedRevision = 0;
  /** The newest revision that can be restored. */
  latestRevision = 0;

  /** Rejects with all rules that are violated. */
  async run(): Promise<void> {
    const { random, location, settings, events } = this;
    const isStateSmall = random.chance(50);
    await this.begin(random.pick([16_000, 60_000, 200_000]), isStateSmall);
    location.bytesPerMs = random.pick([2, 2, 4]) * WRITE_BYTES_PER_MS;
    this.failAll(random.pick(["down", "full"]));
    await this.pass(random.between(4_000, 8_000));
    this.inject(random.pick(FAULTS));
    await this.pass(FAULT_MS + 1_000);
    assert(this.trueLagMs > FEW_INTERVALS * settings.partMs, "the fault has caused no backlog");

    location.faults.clear();
    if (random.chance(25))
      location.faults.set(random.pick(this.nodes).id, random.pick(["down", "stuck"]));
    const [uploaded, stored] = [location.uploadedBytes, this.storedBytes()];
    const deadline = events.now + 3 * this.trueLagMs + 2 * FAULT_MS;
    const newest = this.truth.size + 1;
    const isUnhindered = location.faults.size === 0;
    const roundMs = FEW_INTERVALS * settings.partMs + BACKUP_MS;
    await this.pass(roundMs);
    // A backup that was already running lacks the last writes. The next follows the backlog's turn.
    const hasEarlierBackup = this.latestRevision > this.archivedRevision;
    if (hasEarlierBackup && this.latestRevision < newest) await this.pass(BACKUP_MS);
    if (isStateSmall && isUnhindered && this.latestRevision < newest)
      this.#violate("newest", `revision ${newest} waits behind the backlog`);
    if (this.archivedRevision < newest && this.latestRevision >= newest)
      this.sometimes.saw("a backup protected the newest writes during a backlog");

    this.inject(random.pick(FAULTS));
    await this.pass(FAULT_MS);
    const hasCaughtUp = await this.catchUp(deadline - events.now);
    if (hasCaughtUp && !isUnhindered)
      this.sometimes.saw("a backlog ended while a member could not upload");
    // The guarantee needs a member that has both the backlog and access to the location.
    const isPossible = this.nodes.some(
      ({ id }) => !this.snapshotReceivers.has(id) && !location.faults.has(id),
    );
    if (!hasCaughtUp && isPossible)
      this.#violate("shrinks", `the archive is still ${this.trueLagMs} ms behind`);
    // The bytes of a running upload are counted, but not stored yet.
    while (location.isUploading && events.now < deadline) await this.runFor(settings.partMs);
    const ratio = (location.uploadedBytes - uploaded) / (this.storedBytes() - stored);
    if (ratio > 1.5) this.#violate("uploads", `each byte was uploaded ${ratio.toFixed(1)} times`);
    assert(this.violations.size === 0, [...this.violations.values()].join("; "));
    if (hasCaughtUp) await this.checkRestore(random.between(3, this.archivedRevision));
    await this.checkRestore(this.latestRevision);
  }

  /** Starts the nodes, and waits for the first backup. A large state rules out extra backups. */
  async begin(queueBytesMax: number, isStateSmall: boolean): Promise<void> {
    Object.assign(this.settings, { backupMs: 3_600_000, queueBytesMax });
    for (const node of this.nodes) {
      node.disk.resize(DISK_BYTES);
      node.start();
    }
    await this.#awaitIdle();
    this.#submit(put("ballast", "x".repeat(isStateSmall ? 1 : 150_000)));
    await this.#awaitIdle();
  }

  failAll(fault): void {
    for (const { id } of this.nodes) this.location.faults.set(id, fault);
  }

  /** Writes at a steady rate, and checks the reported lags after each interval. */
  async pass(ms: number): Promise<void> {
    for (const end = this.events.now + ms; this.events.now < end; ) {
      for (let left = WRITES.perInterval; left > 0; left--) {
        if (this.isWriting) this.write(WRITES.bytes);
        await this.runFor(this.settings.partMs / WRITES.perInterval);
      }
      if (this.isWriting) this.#submit({ type: "compact", revision: this.truth.size + 1 });
      const held = await heldBy(this.location, 0);
      assert(held[0].from === 1, "the period that can be restored has become shorter");
      this.archivedRevision = held[0].to;
      this.latestRevision = held.at(-1).to;
      this.#checkLags();
    }
  }

  /** Resolves to whether the backlog has ended within `ms`. */
  async catchUp(ms: number): Promise<boolean> {
    const { partMs } = this.settings;
    for (const end = this.events.now + ms; this.events.now < end; await this.pass(partMs))
      if (this.trueLagMs <= 3 * partMs) return true;
    return false;
  }

  get trueLagMs(): number {
    return this.#lagAfter(this.archivedRevision);
  }

  /** The size of all files whose names end with `suffix`. */
  storedBytes(suffix = ""): number {
    const files = [...this.location.files].filter(([name]) => name.endsWith(suffix));
    return files.reduce((sum, [, { bytes }]) => sum + bytes.length, 0);
  }

  async checkRestore(revision: number): Promise<void> {
    const [timeline] = await listTimelines(this.location.reader);
    const { store } = await replay(timeline, { revision }, {});
    assert(valueOf(store) === this.truth.get(revision).sentAt, `revision ${revision} is wrong`);
  }

  #lagAfter(revision: number): number {
    const { now } = this.events;
    return now - (this.truth.get(revision + 1)?.appliedAt ?? now);
  }

  #checkLags(): void {
    // A node that has begun a generation has warned of the gap, and counts only later writes.
    const hasGap = [...this.location.files.keys()].some((name) => name.includes("generation-2"));
    const revision = hasGap ? this.latestRevision : this.archivedRevision;
    const trueLagMs = this.#lagAfter(revision);
    for (const { id, isUp, life } of this.nodes) {
      // A node cannot know of writes that it has not applied.
      if (!isUp || life.store.revision <= revision) continue;
      const { lagMs } = this.archivers.get(id);
      if (lagMs !== null && lagMs < trueLagMs - this.settings.partMs)
        this.#violate("lag", `${id} reports ${lagMs} ms instead of ${trueLagMs}`);
    }
  }

  async #awaitIdle(): Promise<void> {
    do {
      await this.runFor(500);
      assert(this.events.now < 30_000, "the archive has not begun");
    } while ([...this.archivers.values()].some(({ lagMs }) => lagMs !== 0));
  }

  #submit(command): void {
    leaderOf(this.nodes)?.life.node.submit([encodeCommand(command)], () => {});
  }

  #violate(rule: string, text: string): void {
    if (this.violations.has(rule)) return;
    this.violations.set(rule, `${rule}: ${text}`);
    this.trace(text);
  }
}
