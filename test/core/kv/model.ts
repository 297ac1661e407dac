/** A naive model of the store: a list of changes that every read replays from the start. */
import { byteString } from "../../../src/lib/bytes.ts";
import type { Delete, PlainCommand, Put } from "../../../src/core/kv/commands/command.ts";
import type { Condition } from "../../../src/core/kv/commands/compare.ts";
import type { KvRefusal, KvResult } from "../../../src/core/kv/store.ts";
import { VERSION_BYTES } from "../../../src/core/kv/mvcc/version.ts";

interface ModelChange {
  readonly revision: number;
  readonly key: string;
  /** Null: deleted. */
  readonly value: string | null;
}

interface ModelKey {
  readonly key: string;
  readonly value: string;
  readonly version: number;
  readonly createRevision: number;
  readonly modRevision: number;
}

export type ModelCommand = Put | Delete | Extract<PlainCommand, { readonly type: "compact" }>;

export class Model {
  revision = 1;
  compactRevision = 0;
  private readonly changes: ModelChange[] = [];

  copy(): Model {
    const copy = new Model();
    copy.revision = this.revision;
    copy.compactRevision = this.compactRevision;
    copy.changes.push(...this.changes);
    return copy;
  }

  /** Adds a transaction. */
  change(...changes: readonly Omit<ModelChange, "revision">[]): void {
    this.revision++;
    for (const change of changes) this.changes.push({ revision: this.revision, ...change });
  }

  /** All keys at a revision, in bytewise order. */
  allAt(revision: number): ModelKey[] {
    const changes = this.changes.filter((change) => change.revision <= revision);
    return [...replay(changes).values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  changesFrom(revision: number): ModelChange[] {
    return this.changes.filter((change) => change.revision >= revision);
  }

  /** The size of the versions replaced or deleted from `revision` on, and of their tombstones. */
  historyBytes(revision: number): number {
    let bytes = 0;
    for (const [at, change] of this.changes.entries()) {
      if (change.revision < revision) continue;
      const before = replay(this.changes.slice(0, at)).get(change.key);
      if (before !== undefined) bytes += sizeOf(before);
      if (change.value === null) bytes += sizeOf(change);
    }
    return bytes;
  }

  liveBytes(): number {
    return this.allAt(this.revision).reduce((sum, live) => sum + sizeOf(live), 0);
  }

  apply(command: ModelCommand): KvResult {
    if (command.type === "compact") return this.compact(command.revision);
    const key: string = command.key;
    const before = this.find(key);
    for (const condition of command.conditions) {
      const code = refusal(condition, before);
      if (code !== null) return this.refused(code, before);
    }
    if (command.type === "put" && command.value === "keep" && before === null) {
      return this.refused("KEY_NOT_FOUND", null);
    }
    const value = command.type === "put" ? valueOf(command, before?.value) : null;
    if (value !== null || before !== null) this.change({ key, value });
    return {
      ok: true,
      revision: this.revision,
      current: metadataOf(this.find(key)),
      previous: command.returnPrevious ? (before as unknown as null) : null,
      deleted: value === null && before !== null ? 1 : 0,
    };
  }

  private compact(revision: number): KvResult {
    if (revision <= this.compactRevision) return this.refused("REVISION_COMPACTED", null);
    if (revision > this.revision) return this.refused("REVISION_IN_FUTURE", null);
    this.compactRevision = revision;
    return { ok: true, revision: this.revision, current: null, previous: null, deleted: 0 };
  }

  private refused(code: KvRefusal, before: ModelKey | null): KvResult {
    return { ok: false, code, revision: this.revision, current: metadataOf(before) };
  }

  private find(key: string): ModelKey | null {
    return this.allAt(this.revision).find((live) => live.key === key) ?? null;
  }
}

/** The value that a put writes. For `keep`, that is `before`. */
export function valueOf({ value }: Pick<Put, "value">, before = ""): string {
  return value === "keep" ? before : byteString(value);
}

function replay(changes: readonly ModelChange[]): Map<string, ModelKey> {
  const keys = new Map<string, ModelKey>();
  for (const { revision, key, value } of changes) {
    const before = keys.get(key);
    if (value === null) keys.delete(key);
    else {
      const version = (before?.version ?? 0) + 1;
      const createRevision = before?.createRevision ?? revision;
      keys.set(key, { key, value, version, createRevision, modRevision: revision });
    }
  }
  return keys;
}

function refusal(condition: Condition, before: ModelKey | null): KvRefusal | null {
  const { target, relation, number } = condition;
  const isEqual = (before?.[target] ?? 0) === number;
  if (isEqual === (relation === "=")) return null;
  if (target !== "version") return "PRECONDITION_FAILED";
  return before === null ? "KEY_NOT_FOUND" : "VERSION_MISMATCH";
}

function metadataOf(found: ModelKey | null) {
  if (found === null) return null;
  const { version, createRevision, modRevision } = found;
  return { version, createRevision, modRevision };
}

function sizeOf({ key, value }: { readonly key: string; readonly value: string | null }): number {
  return VERSION_BYTES + (value === null ? 0 : key.length + value.length);
}
