/** Keeps `pull --delete` from deleting the files that Git ignores, which have no other copy. */
import { type Folder, parentOf } from "./folder.ts";
import { GitIgnore, RULES_FILE } from "./git-ignore.ts";
import type { KeyTree } from "./key-tree.ts";
import type { PullPlan, Write } from "./pull-plan.ts";

/** The rules of Git before and after one pull, which may bring other rules. */
export class RulesAroundPull {
  readonly #before: GitIgnore;
  readonly #after: GitIgnore;

  constructor(folder: Folder, keys: KeyTree) {
    this.#before = new GitIgnore(folder);
    this.#after = new GitIgnore(folder, (name) => keys.get(name));
  }

  ignores(name: string): boolean {
    return this.#before.ignores(name) || this.#after.ignores(name);
  }

  /** Keeps the rules that ignore each spared entry. Without them, the next pull would delete it. */
  keptIn(plan: PullPlan): PullPlan {
    const needed = rulesFilesAbove(plan.ignored);
    const frozen = rulesFilesAbove(plan.ignored.filter((name) => !this.#after.ignores(name)));
    const nameOf = ({ entries }: Write): string => entries[0]?.name ?? "";
    const skipped = new Map(plan.skipped);
    for (const name of plan.writes.map(nameOf)) {
      if (frozen.has(name)) skipped.set(name, "drops_rule");
    }
    return {
      ...plan,
      skipped,
      writes: plan.writes.filter((write) => !frozen.has(nameOf(write))),
      keptRules: plan.removals.map(({ name }) => name).filter((name) => needed.has(name)),
      removals: plan.removals.filter(({ name }) => !needed.has(name)),
    };
  }
}

function rulesFilesAbove(names: readonly string[]): ReadonlySet<string> {
  const files = new Set<string>();
  for (let name of names) {
    do {
      name = parentOf(name);
      files.add(name + RULES_FILE);
    } while (name !== "");
  }
  return files;
}
