/** Sorts the versions of an open view by revision and key. */
import { must } from "../../../lib/assert.ts";
import type { Row } from "./row-pages.ts";
import { compareRows } from "./row-sort.ts";
import { type Rows, VersionCopy } from "./rows.ts";
import { BTree, compareKeys } from "./tree.ts";
import type { Version } from "./version.ts";

/**
 * It keeps only the row number of a version from a keyspace, which takes a tenth of the memory of
 * a copy. All versions must come from one view, and the view must stay open.
 */
export class VersionsByRevision {
  readonly #tree = new BTree<Row | Version, undefined>(undefined, (a, b) => this.#compare(a, b));
  #rows: Rows | null = null;

  add(version: Version): void {
    const place = VersionCopy.placeOf(version);
    this.#rows = place?.rows ?? null;
    this.#tree.set(place?.row ?? version, undefined);
  }

  *[Symbol.iterator](): Iterator<Version> {
    for (const item of this.#tree.keys()) yield this.#read(item);
  }

  #read(item: Row | Version): Version {
    return typeof item === "number" ? must(this.#rows, "the rows are missing").read(item) : item;
  }

  #compare(a: Row | Version, b: Row | Version): number {
    const rows = this.#rows;
    if (rows !== null && typeof a === "number" && typeof b === "number") {
      return rows.modRevisionOf(a) - rows.modRevisionOf(b) || compareRows(rows, [a, b]);
    }
    const [one, other] = [this.#read(a), this.#read(b)];
    return one.modRevision - other.modRevision || compareKeys(one.key, other.key);
  }
}
