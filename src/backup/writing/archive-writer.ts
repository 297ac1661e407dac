/** Writes the files of a log archive, and checks that they continue it with this node's log. */
import { Readable } from "node:stream";
import { must } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Backup } from "../../service/backups.ts";
import {
  archiveFolder,
  type EntryId,
  encodePart,
  fingerprintOf,
  labelName,
  type Origin,
  type Part,
  type Point,
  partName,
  startName,
} from "../layout/archive-format.ts";
import {
  type ArchiveQueue,
  type LogSource,
  memoryBetween,
  type PartContent,
  startOf,
} from "./archive-queue.ts";
import { type BackupSettings, partBytesOf } from "./archive-steps.ts";
import { type ArchivePlace, type Gap, type Tail, timelinesAt } from "../layout/archive-survey.ts";
import { originMarksOf } from "../layout/timelines.ts";
import type { UploadClaims } from "./upload-claims.ts";
import { UploadTrials } from "./upload-trials.ts";

interface WriterDeps {
  readonly source: Pick<LogSource, "store">;
  readonly settings: BackupSettings;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

interface AppendContext {
  readonly tail: Tail;
  /** See `View.listingMs`. */
  readonly listingMs: number;
  /** A stopping node waits for no peer, and has time for only a few round trips. */
  readonly isStopping: boolean;
}

type NewPart = Omit<Part, "name">;

interface PartUpload {
  readonly after: Point;
  readonly part: NewPart;
  readonly content: PartContent;
}

interface BackupStart {
  readonly at: number;
  /** The end of the archive before the backup's read barrier, and now. */
  readonly end: Point | null;
  readonly newest: Point | null;
}

export class ArchiveWriter {
  readonly #queue: ArchiveQueue;
  readonly #claims: UploadClaims;
  readonly #trials: UploadTrials;
  readonly #deps: WriterDeps;
  /** The last generation that differed from this node's log. The queue may drop the evidence. */
  #foreignGeneration: number | null = null;

  constructor(queue: ArchiveQueue, claims: UploadClaims, deps: WriterDeps) {
    this.#claims = claims;
    this.#trials = new UploadTrials(queue, deps);
    this.#queue = queue;
    this.#deps = deps;
  }

  /**
   * Archives a part after `after`, unless its entries are lost. Resolves to the new end, or to null
   * if a peer is uploading and no trial is due.
   */
  async append(place: ArchivePlace, after: Point, context: AppendContext): Promise<Point | null> {
    const [claims, trials] = [this.#claims, this.#trials];
    const { tail, isStopping } = context;
    if (!isStopping && !(await claims.acquire(tail, after.generation, trials.isFaster(after)))) {
      trials.noteRefusal(after);
      const trialBytes = trials.dueBytes(after, context.listingMs);
      return trialBytes === null ? null : this.#appendTrial(place, after, trialBytes);
    }
    trials.endWait();
    const { settings } = this.#deps;
    const hurriedBytes = claims.hasFailed ? partBytesOf(settings) : settings.queueBytesMax;
    const content = await this.#contentAfter(after, isStopping ? hurriedBytes : claims.partBytes);
    if (content === null) return after;
    const part = this.#partOf(after, content);
    await this.#upload(place, { after, part, content });
    return part;
  }

  async #appendTrial(place: ArchivePlace, after: Point, bytesMax: number): Promise<Point> {
    const whole = await this.#contentAfter(after, bytesMax);
    if (whole === null) return after;
    const content = startOf(whole, bytesMax);
    const part = this.#partOf(after, content);
    await this.#trials.run(after, part, () => this.#upload(place, { after, part, content }));
    await this.#queue.find(part.index);
    return part;
  }

  async #contentAfter(after: Point, bytesMax: number): Promise<PartContent | null> {
    // The entries may have been released or dropped while the peers were asked.
    return this.lacks(after) ? null : this.#queue.partAfter(after.index, bytesMax);
  }

  #partOf(after: Point, { entries }: PartContent): NewPart {
    const last = must(entries.at(-1), "nothing to archive");
    return {
      generation: after.generation,
      first: after.index + 1,
      index: last.index,
      offset: entries.reduce((sum, { bytes }) => sum + bytes.length, after.offset),
      fingerprint: this.#fingerprint(last),
    };
  }

  #upload(place: ArchivePlace, { after, part, content }: PartUpload): Promise<void> {
    return this.#claims.upload(memoryBetween(after, part), () =>
      this.write(place, partName(part), encodePart(content.entries, content.digest)),
    );
  }

  /**
   * The node that began a generation lacked some entries. This one may still have them. Resolves to
   * the rest of the gap that this node has yet to apply or leaves to a peer, or to null.
   */
  async fillGap(place: ArchivePlace, gap: Gap, context: AppendContext): Promise<Gap | null> {
    if (this.#deps.settings.partMs === 0) return null;
    const queue = this.#queue;
    let { after } = gap;
    await queue.find(after.index);
    while (after.index < gap.until) {
      if (after.index >= queue.lastIndex) return { ...gap, after };
      if (this.lacks(after)) break;
      const end = await this.append(place, after, context);
      if (end === null) return { ...gap, after };
      after = end;
    }
    return null;
  }

  /**
   * The names of the files that precede a backup. It starts a new generation, unless this node can
   * continue the archive from `end`.
   */
  marksOf(backup: Backup, { at, end, newest }: BackupStart): readonly string[] {
    const position = must(backup.position, "a backup without a log position");
    const { index } = position;
    const label = {
      index,
      fingerprint: this.#fingerprint(position),
      at,
      revision: backup.revision,
    };
    const from = [newest, end].find((each) => each !== null && !this.lacks(each));
    if (from) {
      const offset = from.offset + this.#queue.sizeBetween(from.index, index);
      return [labelName({ ...label, generation: from.generation, offset })];
    }
    const generation = (newest?.generation ?? 0) + 1;
    // The backup has all committed entries, so an archive that ends later is from another log.
    const isFork =
      end?.generation === generation - 1 &&
      (end.index > index || end.generation === this.#foreignGeneration);
    return [startName({ generation, isFork }), labelName({ ...label, generation, offset: 0 })];
  }

  /** Records which timeline a restored cluster continues. */
  async writeOrigin(place: ArchivePlace, origin: Origin): Promise<void> {
    const others = (await timelinesAt(place)).filter(({ cluster }) => cluster !== place.cluster);
    for (const mark of originMarksOf(origin, others)) await this.write(place, mark);
  }

  write(
    { target, cluster }: ArchivePlace,
    name: string,
    pieces: Iterable<Buffer> = [],
  ): Promise<void> {
    const source = Readable.from(pieces, { objectMode: false });
    return target.write(`${archiveFolder(cluster)}/${name}`, source, this.#deps.signal);
  }

  /** Whether the archive ends with an entry that this node does not have. */
  lacks(end: Point | null): boolean {
    if (end === null) return false;
    const own = this.#deps.settings.partMs === 0 ? null : this.#queue.at(end.index);
    if (own === null) return true;
    const isForeign = this.#fingerprint(own) !== end.fingerprint;
    if (isForeign) this.#foreignGeneration = end.generation;
    return isForeign;
  }

  #fingerprint(entry: EntryId): string {
    return fingerprintOf(entry, this.#deps.source.store.bumpRevision);
  }
}
