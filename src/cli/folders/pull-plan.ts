/**
 * Compares the keys with the folder, and decides what a pull writes and removes. It only reads.
 * Each folder on a path is checked before anything in it, so no link is ever followed.
 */
import type { Stats } from "node:fs";
import type { Progress } from "../output/progress.ts";
import { pluralize } from "../output/units.ts";
import { type Folder, hasCode, readWholeFile } from "./folder.ts";
import { isFolderNode, type KeyNode } from "./key-tree.ts";
import { fold, isTooDeep, resemblesReserved, segmentsOf, type SkipReason } from "./names.ts";

/** The start of the names of the folders in which files are staged. */
export const STAGING = ".quorate-staging-";

/** A file or a folder. A folder's name ends with a slash. */
export interface PlannedEntry {
  readonly name: string;
  /** False for a folder with entries, which the user sees instead. */
  readonly isListed: boolean;
}

export interface NewEntry extends PlannedEntry {
  /** Null for a folder. */
  readonly bytes: Uint8Array | null;
  /** The file whose mode and owner it keeps. */
  readonly replaces: Stats | null;
}

/** A file, or a new folder with all its content, that one rename puts into an existing folder. */
export interface Write {
  readonly parent: string;
  /** The renamed entry comes first, and each folder precedes its content. */
  readonly entries: readonly NewEntry[];
  /** What is removed just before the rename. A folder follows its content. */
  readonly obstacles: readonly PlannedEntry[];
}

export interface PullPlan {
  readonly writes: Write[];
  /** A folder follows its content. */
  readonly removals: PlannedEntry[];
  /** The staging folders of other pulls, which have probably been killed. */
  readonly leftovers: string[];
  readonly skipped: Map<string, SkipReason>;
  /** The files and folders without a key that stay because Git ignores them. */
  readonly ignored: string[];
  /** The `.gitignore` files without a key that stay because a local file needs their rules. */
  readonly keptRules: readonly string[];
  /** The local files that Git would no longer ignore if the skipped rules were written. */
  readonly exposed: readonly string[];
  /** The number of compared keys that already have a file, with any content. */
  sharedFiles: number;
}

export interface PlanOptions {
  readonly folder: Folder;
  readonly deletes: boolean;
  /** Whether `--delete` must leave a name alone. A folder's name ends with a slash. */
  readonly isSpared: (name: string) => boolean;
  /** Like `isSpared`, for what Git ignores. The plan lists these names. */
  readonly isIgnored: (name: string) => boolean;
  /**
   * The names that are known to be on disk in exactly this spelling. The plan adds to them. For any
   * other name that exists, its folder must be listed, as the file system may ignore case.
   */
  readonly verified: Set<string>;
  readonly progress: Progress;
}

/** The segments to compare in a folder, each with those below it. */
type Changed = Map<string, Changed>;

/** A folder that exists, during its comparison. */
interface Visit {
  readonly name: string;
  readonly node: KeyNode;
  /** Null if all of it is compared. */
  readonly changed: Changed | null;
  /** Read on demand. */
  listing: ReadonlySet<string> | null;
  /** The segments that are removed as obstacles. */
  readonly displaced: Set<string>;
}

/** Compares only the `changed` names, or all with null. Throws CommandError. */
export function planPull(
  root: KeyNode,
  changed: Iterable<string> | null,
  options: PlanOptions,
): PullPlan {
  return new Planner(options).plan(root, changed === null ? null : treeOf(changed));
}

function treeOf(names: Iterable<string>): Changed {
  const root: Changed = new Map();
  for (const name of names) {
    let level = root;
    for (const segment of segmentsOf(name)) {
      const below: Changed = level.get(segment) ?? new Map();
      level.set(segment, below);
      level = below;
    }
  }
  return root;
}

class Planner {
  readonly #options: PlanOptions;
  readonly #folder: Folder;
  readonly #plan: PullPlan = {
    writes: [],
    removals: [],
    leftovers: [],
    skipped: new Map(),
    ignored: [],
    keptRules: [],
    exposed: [],
    sharedFiles: 0,
  };
  /** The name that was read last, for an error. */
  #current = "";
  #compared = 0;

  constructor(options: PlanOptions) {
    this.#options = options;
    this.#folder = options.folder;
  }

  plan(root: KeyNode, changed: Changed | null): PullPlan {
    try {
      if (this.#stat("") !== null) {
        this.#compareFolder("", root, changed);
      } else {
        for (const [segment, node] of root.children ?? []) {
          this.#plan.writes.push({ parent: "", entries: this.#add(segment, node), obstacles: [] });
        }
      }
    } catch (error) {
      throw this.#folder.failure("read", this.#current, error);
    }
    return this.#plan;
  }

  #compareFolder(name: string, node: KeyNode, changed: Changed | null): void {
    const visit: Visit = { name, node, changed, listing: null, displaced: new Set() };
    for (const segment of (changed ?? node.children)?.keys() ?? []) {
      const child = node.children?.get(segment);
      if (child !== undefined) this.#compareEntry(visit, segment, child);
    }
    for (const segment of changed?.keys() ?? this.#listingOf(visit)) {
      const isStale = node.children?.has(segment) !== true && !visit.displaced.has(segment);
      if (!this.#options.deletes || !isStale || this.#stat(name + segment) === null) continue;
      if (this.#isSpelledSo(visit, segment)) this.#remove(name + segment, this.#plan.removals);
    }
  }

  #compareEntry(visit: Visit, segment: string, node: KeyNode): void {
    this.#options.progress.show(`comparing ${pluralize(++this.#compared, "file")}`);
    const [parent, name] = [visit.name, visit.name + segment];
    const { writes } = this.#plan;
    const stats = this.#stat(name);
    if (stats === null) {
      writes.push({ parent, entries: this.#add(name, node), obstacles: [] });
    } else if (!this.#isSpelledSo(visit, segment)) {
      this.#displaceTwin(visit, segment, node);
    } else if (isFolderNode(node) && stats.isDirectory()) {
      if (node.bytes !== null) this.#plan.skipped.set(name, "has_children");
      this.#compareFolder(`${name}/`, node, visit.changed?.get(segment) ?? null);
    } else if (isFolderNode(node) || !stats.isFile()) {
      this.#displace(visit, { segment, obstacle: segment }, node);
    } else {
      this.#plan.sharedFiles++;
      if (this.#hasContent(name, stats, node.bytes)) return;
      const entry = { name, bytes: node.bytes, replaces: stats, isListed: true };
      writes.push({ parent, entries: [entry], obstacles: [] });
    }
  }

  #hasContent(name: string, { size }: Stats, bytes: Uint8Array | null): boolean {
    if (bytes?.length !== size) return false;
    this.#current = name;
    try {
      return readWholeFile(this.#folder.pathOf(name), size)?.equals(bytes) === true;
    } catch (error) {
      // A rename needs no permission for the file that it replaces.
      if (hasCode(error, "EACCES")) return false;
      throw error;
    }
  }

  /** The file system takes the name for an entry with another spelling. */
  #displaceTwin(visit: Visit, segment: string, node: KeyNode): void {
    const folded = fold(segment);
    const twin = [...this.#listingOf(visit)].find((each) => fold(each) === folded);
    const isTaken = twin === undefined || visit.node.children?.has(twin) === true;
    if (isTaken || visit.displaced.has(twin)) this.#skip(visit.name + segment, node, "collision");
    else this.#displace(visit, { segment, obstacle: twin }, node);
  }

  #displace(
    visit: Visit,
    { segment, obstacle }: { readonly segment: string; readonly obstacle: string },
    node: KeyNode,
  ): void {
    const name = visit.name + segment;
    const obstacles: PlannedEntry[] = [];
    if (!this.#options.deletes) {
      this.#skip(name, node, "in_the_way");
    } else if (this.#remove(visit.name + obstacle, obstacles)) {
      visit.displaced.add(obstacle);
      this.#plan.writes.push({ parent: visit.name, entries: this.#add(name, node), obstacles });
    } else {
      this.#skip(name, node, "protected");
      for (const entry of obstacles) this.#plan.removals.push(entry);
    }
  }

  /** Appends the entries of a file or folder that does not exist yet. */
  #add(name: string, node: KeyNode, entries: NewEntry[] = []): NewEntry[] {
    const { bytes, children } = node;
    if (!isFolderNode(node)) {
      entries.push({ name, bytes, replaces: null, isListed: true });
      return entries;
    }
    if (bytes !== null) this.#plan.skipped.set(name, "has_children");
    entries.push({ name: `${name}/`, bytes: null, replaces: null, isListed: children === null });
    for (const [segment, child] of children ?? []) this.#add(`${name}/${segment}`, child, entries);
    return entries;
  }

  /** Skips all keys at and below a name. */
  #skip(name: string, node: KeyNode, reason: SkipReason): void {
    const { skipped } = this.#plan;
    if (node.bytes !== null) skipped.set(name, isFolderNode(node) ? "has_children" : reason);
    if (node.hasFolderKey) skipped.set(`${name}/`, reason);
    for (const [segment, child] of node.children ?? []) {
      this.#skip(`${name}/${segment}`, child, reason);
    }
  }

  /** Appends what may be removed at and below a name. Returns whether that is all of it. */
  #remove(name: string, removals: PlannedEntry[]): boolean {
    const { isSpared } = this.#options;
    if (segmentsOf(name).some(resemblesReserved) || isSpared(name)) return false;
    const stats = this.#stat(name);
    if (stats === null) return true;
    if (!stats.isFile() && isSpared(`${name}/`)) return false;
    if (this.#isIgnored(name, stats)) {
      this.#plan.ignored.push(stats.isDirectory() ? `${name}/` : name);
      return false;
    }
    if (isTooDeep(name)) throw this.#folder.refusal(name, "is nested too deeply");
    if (!stats.isDirectory()) {
      removals.push({ name, isListed: true });
      return true;
    }
    const segments = this.#listForRemoval(name);
    if (segments === null) return false;
    const results = segments.map((each) => this.#remove(`${name}/${each}`, removals));
    if (results.includes(false)) return false;
    removals.push({ name: `${name}/`, isListed: results.length === 0 });
    return true;
  }

  /** A link may stand for a file or for a folder. */
  #isIgnored(name: string, stats: Stats): boolean {
    const { isIgnored } = this.#options;
    return (!stats.isDirectory() && isIgnored(name)) || (!stats.isFile() && isIgnored(`${name}/`));
  }

  /** Returns null for the `lost+found` at the top of a disk, which only root may read. */
  #listForRemoval(name: string): string[] | null {
    try {
      return this.#list(`${name}/`);
    } catch (error) {
      if (hasCode(error, "EACCES") && segmentsOf(name).at(-1) === "lost+found") return null;
      throw error;
    }
  }

  /** Whether an entry that exists has exactly this name. */
  #isSpelledSo(visit: Visit, segment: string): boolean {
    const { verified } = this.#options;
    const name = visit.name + segment;
    if (!verified.has(name) && !this.#listingOf(visit).has(segment)) return false;
    verified.add(name);
    return true;
  }

  #listingOf(visit: Visit): ReadonlySet<string> {
    visit.listing ??= new Set(this.#list(visit.name));
    return visit.listing;
  }

  /** Lists a folder without the leftovers of staging, which it notes. */
  #list(name: string): string[] {
    this.#current = name;
    const segments = this.#folder.list(name);
    const leftovers = segments.filter((segment) => segment.startsWith(STAGING));
    for (const segment of leftovers) this.#plan.leftovers.push(name + segment);
    return segments.filter((segment) => !segment.startsWith(STAGING));
  }

  #stat(name: string): Stats | null {
    this.#current = name;
    return this.#folder.stat(name);
  }
}
