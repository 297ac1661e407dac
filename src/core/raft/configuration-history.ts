/** The configurations in the log, by index. */
import { assert } from "../../lib/assert.ts";
import { isProfileOnlyChange, memberOf } from "./membership.ts";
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

  /** The index of the current configuration's entry, or of a snapshot that covers the entry. */
  get index(): Index {
    return this.last().index;
  }

  /**
   * The index of the last membership change. Unlike `index`, it ignores configuration entries that
   * only update a member's profile (its name and URLs).
   */
  get changedAt(): Index {
    return this.last().changedAt;
  }

  /** The previous configuration, or null if it has been compacted away. */
  get previous(): Configuration | null {
    return this.list.at(-2)?.configuration ?? null;
  }

  /**
   * Returns the configuration in effect at `index`, and the index of the entry that holds it. The
   * history must not have been compacted past `index`.
   */
  at(index: Index): { readonly index: Index; readonly configuration: Configuration } {
    const found = this.list.findLast((item) => item.index <= index);
    assert(found !== undefined, () => `no configuration is known at ${index}`);
    return { index: found.index, configuration: found.configuration };
  }

  /**
   * Whether the history includes the configuration that added this member, or a later one with it.
   */
  includesMember({ id, epoch }: Pick<Member, "id" | "epoch">): boolean {
    return this.list.some(
      ({ index, configuration }) => index >= epoch && memberOf(configuration, id)?.epoch === epoch,
    );
  }

  append(index: Index, configuration: Configuration): void {
    assert(index > this.last().index, () => `configuration ${index} is not the newest`);
    const before = this.last();
    // A joining node starts with the cluster's current configuration, and then receives older ones
    // from the log. Those must not be mistaken for profile updates.
    const isLater = before.configuration.members.some(({ epoch }) => epoch > before.index);
    const isSame = !isLater && isProfileOnlyChange(before.configuration, configuration);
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
