/** An index from keys to the groups of watchers that select them. */
import { assert, must } from "../../lib/assert.ts";
import { type Change, DeletedRange } from "../kv/mvcc/deleted-range.ts";
import { spanOf } from "../kv/mvcc/query.ts";
import { DeleteRun, type EventRun } from "./delete-run.ts";
import { type RangeEntry, RangeIndex } from "./range-index.ts";
import { eventOf, selectionId, type Selection } from "./selection.ts";
import { WatcherGroup } from "./watcher.ts";

/** Holds every group that has at least one watcher. */
export class GroupIndex {
  readonly #byName = new Map<string, RangeEntry<WatcherGroup>>();
  readonly #byRange = new RangeIndex<WatcherGroup>();

  /** Builds a lookup-only index of a subset of groups. */
  static of(groups: Iterable<WatcherGroup>): Pick<GroupIndex, "eventsOf"> {
    const some = new GroupIndex();
    for (const group of groups) some.#byRange.add(spanOf(group.selection), group);
    return some;
  }

  get isEmpty(): boolean {
    return this.#byName.size === 0;
  }

  /**
   * Adds a watcher to the count of its group, which is created if needed, and returns the group.
   */
  enter(selection: Selection, messageBytes: number): WatcherGroup {
    const name = groupName({ selection, messageBytes });
    const entry =
      this.#byName.get(name) ??
      this.#byRange.add(spanOf(selection), new WatcherGroup(selection, messageBytes));
    this.#byName.set(name, entry);
    entry.value.size += 1;
    return entry.value;
  }

  /** Removes a watcher from the count of its group, and drops the group once it is empty. */
  leave(group: WatcherGroup): void {
    assert(group.size > 0, "cannot remove a watcher from an empty group");
    group.size -= 1;
    if (group.size > 0) return;
    const name = groupName(group);
    this.#byRange.delete(must(this.#byName.get(name), "the watcher's group is missing"));
    this.#byName.delete(name);
  }

  /** Calls `visit` with every group that selects the change, and with its events. */
  eventsOf(
    change: Change,
    compactRevision: number,
    visit: (group: WatcherGroup, events: EventRun) => void,
  ): void {
    if (change instanceof DeletedRange) {
      return this.#byRange.visit(change.first, change.last, (group) => {
        const run = new DeleteRun(change, group.selection, compactRevision);
        if (run.count > 0) visit(group, run);
      });
    }
    this.#byRange.visit(change.key, change.key, (group) => {
      const event = eventOf(group.selection, change, compactRevision);
      if (event !== null) visit(group, event);
    });
  }

  *all(): Iterable<WatcherGroup> {
    for (const { value } of this.#byName.values()) yield value;
  }
}

function groupName({
  selection,
  messageBytes,
}: Pick<WatcherGroup, "selection" | "messageBytes">): string {
  return `${messageBytes} ${selectionId(selection)}`;
}
