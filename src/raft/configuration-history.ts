/** The configurations in the log, by index. */
import { assert } from "../lib/assert.ts";
import { isDescription, memberOf } from "./membership.ts";
import type { Configuration, Index, Member, SnapshotMeta } from "./types.ts";

interface Item {
  readonly index: Index;
  readonly configuration: Configuration;
  readonly changedAt: Index;
}

/**
 * A node uses the last configuration in its log as soon as it is appended, committed or not (§6).
 * When that entry is truncated, the node uses the one before it again.
 *
 * Invariant: never empty; indexes increase.
 */
export class ConfigurationHistory {
  private list: Item[];

  constructor(index: Index, configuration: Configuration) {
    this.list = [{ index, configuration, changedAt: index }];
  }

  get current(): Configuration {
    return this.last().configuration;
  }

  /** The entry of the current one, or an index at which it was already the current one. */
  get index(): Index {
    return this.last().index;
  }

  /** As `index`, but entries that only publish a profile do not count. */
  get changedAt(): Index {
    return this.last().changedAt;
  }

  /** The one before the current one; null: it is not kept, as the current one is committed. */
  get previous(): Configuration | null {
    return this.list.at(-2)?.configuration ?? null;
  }

  /** The configuration at `index`, and the index of its entry. It must not be compacted. */
  at(index: Index): { readonly index: Index; readonly configuration: Configuration } {
    const found = this.list.findLast((item) => item.index <= index);
    assert(found !== undefined, () => `no configuration is known at ${index}`);
    return { index: found.index, configuration: found.configuration };
  }

  /** Whether a configuration here is from the entry that made this node a member, or later. */
  includesMember({ id, epoch }: Pick<Member, "id" | "epoch">): boolean {
    return this.list.some(
      ({ index, configuration }) => index >= epoch && memberOf(configuration, id)?.epoch === epoch,
    );
  }

  append(index: Index, configuration: Configuration): void {
    assert(index > this.last().index, () => `configuration ${index} is not the newest`);
    const before = this.last();
    // A node that has joined begins with a configuration from a later index.
    const isLater = before.configuration.members.some(({ epoch }) => epoch > before.index);
    const isSame = !isLater && isDescription(before.configuration, configuration);
    this.list.push({ index, configuration, changedAt: isSame ? before.changedAt : index });
  }

  /** Removes every configuration from `index` on. */
  truncateFrom(index: Index): void {
    const kept = this.list.filter((item) => item.index < index);
    assert(kept.length > 0, () => `truncating the first configuration at ${index}`);
    this.list = kept;
  }

  /** Removes the configurations that are needed only for entries before `index`. */
  compactTo(index: Index): void {
    const from = this.list.findLastIndex((item) => item.index <= index);
    if (from > 0) this.list = this.list.slice(from);
  }

  /** Replaces everything by the configuration of a snapshot. */
  reset(meta: SnapshotMeta): void {
    const { index, configuration } = meta;
    this.list = [{ index, configuration, changedAt: index }];
  }

  private last(): Item {
    const last = this.list.at(-1);
    assert(last !== undefined, "no configuration");
    return last;
  }
}
