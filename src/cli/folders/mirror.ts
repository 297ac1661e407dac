/**
 * Synchronizes a folder with a set of keys. The first round compares all names. Later rounds
 * compare only the changed names, so the cost of a change does not depend on the number of keys.
 */
import type { LockReason } from "../../client/undo/undo.ts";
import { Output } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { IsExcluded } from "./exclusions.ts";
import type { Folder } from "./folder.ts";
import { KeyTree } from "./key-tree.ts";
import { isFolderName, problemOfName, type SkipReason } from "./names.ts";
import { type ApplyOptions, applyPlan, removalsOf } from "./pull-apply.ts";
import { RulesAroundPull } from "./pull-ignored.ts";
import { planPull, type PullPlan } from "./pull-plan.ts";
import { STAGING_PATH_BYTES } from "./staging.ts";

export interface MirrorOptions {
  readonly folder: Folder;
  readonly deletes: boolean;
  /** Whether the files that Git ignores are treated like any others. */
  readonly includesIgnored: boolean;
  readonly isExcluded: IsExcluded;
}

export type WriteOptions = Pick<ApplyOptions, "beforeChange" | "onDeleted" | "signal">;

/** The longest path, with its final NUL. */
const PATH_BYTES_MAX = process.platform === "linux" ? 4_096 : 1_024;
/** These depend on the folder, so the keys are tried again in each round. */
const PASSING_REASONS: ReadonlySet<SkipReason> = new Set([
  "in_the_way",
  "protected",
  "drops_rule",
  "collision",
]);

export class Mirror {
  readonly #options: MirrorOptions;
  readonly #progress = new Progress(new Output(process.stderr));
  readonly #tree = new KeyTree();
  /** The keys that cannot be files, and those of locks. A file with such a name is left alone. */
  readonly #unwritten = new Set<string>();
  /** The names to compare in the next round, or null for all. */
  #changed: Set<string> | null = null;
  /** The folder that the last round has written. */
  #identity = "";
  readonly #verified = new Set<string>();
  /** The skipped keys that `takeSkipped` has yet to return, and those that it has returned. */
  readonly #newlySkipped = new Map<string, SkipReason>();
  readonly #reported = new Set<string>();

  constructor(options: MirrorOptions) {
    this.#options = options;
  }

  /** Without files, the prefix is probably mistyped or lost, so the folder must stay as it is. */
  get hasFiles(): boolean {
    return this.#tree.hasFiles;
  }

  /** Notes the value of a key, that it belongs to a lock, or with null that it is deleted. */
  set(name: string, value: Uint8Array | LockReason | null): void {
    if (this.#options.isExcluded(name)) return;
    for (const each of [this.#unwritten, this.#reported, this.#newlySkipped]) each.delete(name);
    const ofName = this.#problemOfName(name);
    const problem = value === null ? null : (ofName ?? problemOfValue(name, value));
    if (problem !== null) {
      if (!isFolderName(name)) this.#unwritten.add(name);
      this.#newlySkipped.set(name, problem);
    }
    if (ofName !== null) return;
    this.#tree.set(name, problem === null && typeof value !== "string" ? value : null);
    this.#changed?.add(name);
  }

  /** Compares the keys with the folder. Throws CommandError. */
  plan(): PullPlan {
    const { folder, deletes, includesIgnored, isExcluded } = this.#options;
    const isSpared = (name: string): boolean => this.#unwritten.has(name) || isExcluded(name);
    const rules = new RulesAroundPull(folder, this.#tree);
    const isIgnored = (name: string): boolean => !includesIgnored && rules.ignores(name);
    if (folder.identity() !== this.#identity) {
      this.#changed = null;
      this.#verified.clear();
    }
    const [verified, progress] = [this.#verified, this.#progress];
    try {
      const options = { folder, deletes, isSpared, isIgnored, verified, progress };
      const plan = planPull(this.#tree.root, this.#changed, options);
      return includesIgnored ? plan : rules.keptIn(plan);
    } finally {
      progress.end();
    }
  }

  /** Carries out a new plan, and returns what it has done. It may be repeated. */
  async write(options: WriteOptions, plan: PullPlan = this.plan()): Promise<PullPlan> {
    const [{ folder }, progress] = [this.#options, this.#progress];
    this.noteSkipped(plan);
    for (const { name } of removalsOf(plan)) this.#verified.delete(withoutSlash(name));
    const done = await applyPlan(plan, { ...options, folder, progress }).finally(() =>
      progress.end(),
    );
    for (const { entries } of done.writes) {
      for (const { name } of entries) this.#verified.add(withoutSlash(name));
    }
    this.noteSkipped(done);
    this.#identity = folder.identity();
    this.#changed = new Set();
    for (const [name, reason] of done.skipped) {
      if (PASSING_REASONS.has(reason)) this.#changed.add(name);
    }
    return done;
  }

  /** Returns the skipped keys, each only once until it changes. */
  takeSkipped(): ReadonlyMap<string, SkipReason> {
    const skipped = new Map(this.#newlySkipped);
    this.#newlySkipped.clear();
    for (const name of skipped.keys()) this.#reported.add(name);
    return skipped;
  }

  /** Passes the keys that a plan skips on to `takeSkipped`. */
  noteSkipped({ skipped, writes }: PullPlan): void {
    for (const { name } of writes.flatMap(({ entries }) => entries)) {
      this.#reported.delete(name);
      this.#newlySkipped.delete(name);
    }
    for (const [name, reason] of skipped) {
      if (!this.#reported.has(name)) this.#newlySkipped.set(name, reason);
    }
  }

  #problemOfName(name: string): SkipReason | null {
    const pathBytes = this.#options.folder.root.length + STAGING_PATH_BYTES + name.length;
    return problemOfName(name) ?? (pathBytes >= PATH_BYTES_MAX ? "too_long" : null);
  }
}

function problemOfValue(name: string, value: Uint8Array | LockReason): SkipReason | null {
  if (typeof value === "string") return value;
  return isFolderName(name) && value.length > 0 ? "folder_value" : null;
}

function withoutSlash(name: string): string {
  return isFolderName(name) ? name.slice(0, -1) : name;
}
