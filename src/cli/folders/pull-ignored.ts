/** Keeps `pull --delete` from deleting the files that Git ignores, which have no other copy. */
import { type Folder, parentOf } from "./folder.ts";
import { GitIgnore, RULES_FILE } from "./git-ignore.ts";
import type { KeyTree } from "./key-tree.ts";
import type { PullPlan } from "./pull-plan.ts";

/** Whether Git ignores a name before or after the pull, which may bring other rules. */
export function ignoredAroundPull(folder: Folder, keys: KeyTree): (name: string) => boolean {
  const before = new GitIgnore(folder);
  const after = new GitIgnore(folder, (name) => keys.get(name));
  return (name) => before.ignores(name) || after.ignores(name);
}

/** Keeps the rules files above each spared entry. Without them, the next pull would delete it. */
export function withRulesKept(plan: PullPlan): PullPlan {
  const needed = new Set<string>();
  for (let name of plan.ignored) {
    do {
      name = parentOf(name);
      needed.add(name + RULES_FILE);
    } while (name !== "");
  }
  const keptRules = plan.removals.map(({ name }) => name).filter((name) => needed.has(name));
  return { ...plan, keptRules, removals: plan.removals.filter(({ name }) => !needed.has(name)) };
}
