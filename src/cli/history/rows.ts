/** Makes the rows of `quorate history`. In the table, a large write or delete is one row. */
import type { Change } from "../output/change-output.ts";
import type { HistorySource } from "./sources.ts";

/** A change, or `count` changes of one kind and one revision, from `change` to `last`. */
export interface Row {
  readonly change: Change;
  readonly count: number;
  readonly last: Change;
}

/** More changes of one kind than this in one revision are one row. */
const LISTED_CHANGES_MAX = 5;

/** Each group examines its changes on demand, so that `isShown` sees none after the last row. */
export async function* rowsOf(
  changes: HistorySource["changes"],
  isShown: (change: Change) => boolean,
  joinsChanges: boolean,
): AsyncGenerator<Iterable<Row>, void> {
  let open = new RevisionRows(0);
  function* rowsOfGroup(group: readonly Change[]): Generator<Row, void> {
    for (const change of group) {
      if (change.revision !== open.revision) {
        yield* open.rows();
        open = new RevisionRows(change.revision);
      }
      if (!isShown(change)) continue;
      if (joinsChanges) open.add(change);
      else yield rowOf(change);
    }
  }
  for await (const group of changes) yield rowsOfGroup(group);
  yield open.rows();
}

function rowOf(change: Change): Row {
  return { change, count: 1, last: change };
}

/** Collects the changes of one revision. A transaction can alternate between puts and deletes. */
class RevisionRows {
  readonly revision: number;
  /** The first changes of each kind, in their order. */
  readonly #listed: Change[] = [];
  readonly #joined = new Map<Change["type"], Row>();

  constructor(revision: number) {
    this.revision = revision;
  }

  add(change: Change): void {
    const { change: first = change, count = 0 } = this.#joined.get(change.type) ?? {};
    this.#joined.set(change.type, { change: first, count: count + 1, last: change });
    if (count < LISTED_CHANGES_MAX) this.#listed.push(change);
  }

  rows(): readonly Row[] {
    return this.#listed.flatMap((change) => {
      const joined = this.#joined.get(change.type);
      if (joined === undefined || joined.count <= LISTED_CHANGES_MAX) return rowOf(change);
      return joined.change === change ? joined : [];
    });
  }
}
