/** Records the outcomes of writes, and checks later reads against them. */
import type { KeyOutcome } from "./key-request.ts";

type Read = Extract<KeyOutcome, { outcome: "ok" }>;

interface Known {
  /** The key's acknowledged write with the highest revision. */
  acknowledged: { readonly revision: number; readonly value: string } | null;
  readonly unknown: Set<string>;
  readonly notApplied: Set<string>;
}

/** The length of the prefix shown for a value, which suffices to identify it. */
const SHOWN = 24;

/** Supports only unconditional puts with unique values. */
export class PowerLedger {
  readonly #keys = new Map<string, Known>();
  #revision = 0;

  /** All keys that any client tried to write. */
  get keys(): readonly string[] {
    return [...this.#keys.keys()];
  }

  /** Records the outcome of a write. */
  note(key: string, value: string, result: KeyOutcome): void {
    const known = this.#known(key);
    switch (result.outcome) {
      case "ok": {
        const revision = result.revision ?? 0;
        this.#revision = Math.max(this.#revision, revision);
        if (revision > (known.acknowledged?.revision ?? 0))
          known.acknowledged = { revision, value };
        return;
      }
      case "unknown":
        known.unknown.add(value);
        return;
      // Both outcomes mean that the write was not applied.
      case "failed":
      case "refused":
        known.notApplied.add(value);
    }
  }

  /**
   * Checks a linearizable read that started after all writes had ended, and describes the
   * violations. The key must hold its last acknowledged write, or a later one of unknown outcome.
   * The store's revision must be at least the highest acknowledged one.
   */
  contradictions(key: string, { value, revision, storeRevision }: Read): readonly string[] {
    const { acknowledged, unknown, notApplied } = this.#known(key);
    const at = revision ?? 0;
    const found = `${key} is ${show(value)} of revision ${at}`;
    const problems: string[] = [];
    if (storeRevision < this.#revision) {
      problems.push(
        `the store is at revision ${storeRevision}, but ${this.#revision} was acknowledged`,
      );
    }
    if (value !== null && notApplied.has(value)) {
      problems.push(`${found}, which was said to be not applied`);
    }
    if (acknowledged !== null && at <= acknowledged.revision) {
      if (at === acknowledged.revision && value === acknowledged.value) return problems;
      const { value: lost, revision: promised } = acknowledged;
      problems.push(`${found}, but ${show(lost)} was acknowledged at ${promised}`);
    } else if (value !== null && !unknown.has(value)) {
      problems.push(`${found}, which nobody can have written there`);
    } else if (value === null && acknowledged !== null) {
      problems.push(`${found}, though nobody deletes`);
    }
    return problems;
  }

  #known(key: string): Known {
    const known = this.#keys.get(key) ?? {
      acknowledged: null,
      unknown: new Set<string>(),
      notApplied: new Set<string>(),
    };
    this.#keys.set(key, known);
    return known;
  }
}

function show(value: string | null): string {
  return value === null ? "absent" : value.slice(0, SHOWN);
}
