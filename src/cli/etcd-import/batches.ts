/** Batches changes into ordered import requests. A revision is split only if it is too large. */
import type { KeyRecord } from "../../etcd/files/records.ts";
import { IMPORT_PARTS_MAX } from "../../core/kv/commands/import.ts";
import { keyAfter } from "../../core/kv/mvcc/key.ts";
import { bufferOf } from "../../lib/buffer.nodejs.ts";
import { type ImportedLeases, leaseIdToJson } from "./leases.ts";
import type { ImportTarget } from "./target.ts";

const MIB = 1024 * 1024;
/** The largest value that fits into a request of 8 MiB after base64 encoding. */
export const VALUE_BYTES_MAX = 5 * MIB;
/** The target size of a request. Small batches keep the latency low for other clients. */
const BATCH = { changes: 500, bytes: MIB } as const;
/** The hard limits of a request. A larger revision is split into several revisions. */
const REQUEST = { changes: IMPORT_PARTS_MAX, bytes: 5.5 * MIB } as const;
/** The estimated JSON overhead of a change and its lease, excluding key and value. */
const CHANGE_BYTES = 160;

export class Batches {
  readonly #target: ImportTarget;
  readonly #leases: ImportedLeases;
  /** The changes of the revision that is not complete yet. */
  #currentRevision: KeyRecord[] = [];
  /** Complete revisions that are queued for the next request. */
  #queued: (readonly KeyRecord[])[] = [];
  #size = { changes: 0, bytes: 0 };
  #sending: Promise<void> = Promise.resolve();

  constructor(target: ImportTarget, leases: ImportedLeases) {
    this.#target = target;
    this.#leases = leases;
  }

  /** Queues a change. The caller must already hold its lease (see `ImportedLeases`). */
  async add(change: KeyRecord): Promise<void> {
    if (this.#currentRevision[0]?.modRevision !== change.modRevision) await this.endRevision();
    this.#currentRevision.push(change);
  }

  /** Marks the current revision as complete. Waits for a flush only if the batch is full. */
  async endRevision(): Promise<void> {
    // An etcd transaction may put a key inside its own open-ended delete. The last change wins.
    const changes = [...new Map(this.#currentRevision.map((each) => [each.key, each])).values()];
    this.#currentRevision = [];
    if (changes.length > REQUEST.changes && (await this.#deleteAsRange(changes))) return;
    for (const { part, bytes } of partsOf(changes)) {
      const isFull =
        this.#size.changes + part.length > BATCH.changes || this.#size.bytes + bytes > BATCH.bytes;
      if (isFull) await this.flush();
      this.#queued.push(part);
      this.#size = { changes: this.#size.changes + part.length, bytes: this.#size.bytes + bytes };
    }
  }

  /** Resolves when all complete revisions are applied. After a failure, every call rejects. */
  flush(): Promise<void> {
    this.#sending = this.#sending.then(() => this.#send());
    return this.#sending;
  }

  async #send(): Promise<void> {
    const waiting = this.#queued;
    if (waiting.length === 0) return;
    this.#queued = [];
    this.#size = { changes: 0, bytes: 0 };
    const ids = new Set(waiting.flat().map(({ lease }) => lease));
    ids.delete(0);
    await this.#target.import({
      leases: await this.#leases.describe([...ids]),
      revisions: waiting.map((part) => ({
        revision: part[0]?.modRevision,
        changes: part.map(jsonOf),
      })),
    });
  }

  /** Sends the changes as one range delete. Returns false unless they delete a whole range. */
  async #deleteAsRange(changes: readonly KeyRecord[]): Promise<boolean> {
    if (changes.some(({ value }) => value !== null)) return false;
    const keys = changes.map(({ key }) => key).toSorted();
    const [first, last] = [keys[0], keys.at(-1)];
    if (first === undefined || last === undefined) return false;
    await this.flush();
    if ((await this.#target.count(first, keyAfter(last))) !== keys.length) return false;
    const change = { delete: { key: btoa(first), end: btoa(keyAfter(last)) } };
    await this.#target.import({
      revisions: [{ revision: changes[0]?.modRevision, changes: [change] }],
    });
    return true;
  }
}

function* partsOf(changes: readonly KeyRecord[]): Generator<{ part: KeyRecord[]; bytes: number }> {
  let next: { part: KeyRecord[]; bytes: number } = { part: [], bytes: 0 };
  for (const change of changes) {
    const bytes = CHANGE_BYTES + change.key.length + (change.value?.length ?? 0);
    if (next.part.length === REQUEST.changes || next.bytes + bytes > REQUEST.bytes) {
      yield next;
      next = { part: [], bytes: 0 };
    }
    next.part.push(change);
    next.bytes += bytes;
  }
  if (next.part.length > 0) yield next;
}

function jsonOf({ key, value, version, createRevision, lease }: KeyRecord): object {
  if (value === null) return { delete: { key: btoa(key) } };
  return {
    key: btoa(key),
    value: bufferOf(value).toString("base64"),
    version,
    create_revision: createRevision,
    ...(lease !== 0 && { lease: leaseIdToJson(lease) }),
  };
}
