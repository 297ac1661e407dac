/**
 * Keeps a pull from changing the rules of Git so that they expose a local file. A later pull could
 * delete that file, which has no other copy, and a push could upload it.
 */
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { type Folder, parentOf } from "./folder.ts";
import { GitIgnore, RULES_FILE } from "./git-ignore.ts";
import type { KeyTree } from "./key-tree.ts";
import { isTooDeep, resemblesReserved } from "./names.ts";
import { removalsOf } from "./pull-apply.ts";
import type { PullPlan, Write } from "./pull-plan.ts";

const NO_RULES = new Uint8Array();

/** The rules of Git before and after one pull, which may bring other rules. */
export class RulesAroundPull {
  readonly #folder: Folder;
  readonly #keys: KeyTree;
  readonly #before: GitIgnore;
  readonly #brought: GitIgnore;

  constructor(folder: Folder, keys: KeyTree) {
    this.#folder = folder;
    this.#keys = keys;
    this.#before = new GitIgnore(folder);
    this.#brought = new GitIgnore(folder, (name) => keys.get(name));
  }

  ignores(name: string): boolean {
    return this.#before.ignores(name) || this.#brought.ignores(name);
  }

  /** Returns the plan without the changes of the rules above each file that it would expose. */
  keptIn(plan: PullPlan): PullPlan {
    const changes = ruleChangesOf(plan);
    const after = new GitIgnore(this.#folder, (name) => changes.get(name) ?? null);
    const folders = new Set([...changes.keys()].map(parentOf));
    const exposed = [...folders]
      .filter((name) => !foldersAbove(name).some((above) => folders.has(above)))
      .flatMap((name) => [...this.#exposedIn(name, after)]);
    const kept = new Set(exposed.flatMap(foldersAbove).map((name) => name + RULES_FILE));
    // Each further round has fewer changes, even if another program changes the folder meanwhile.
    if (![...changes.keys()].some((name) => kept.has(name))) return plan;
    // A remaining change may expose another file, if its rule was to move into a kept file.
    return this.keptIn(withoutChangesOf(kept, plan, exposed));
  }

  /** Yields the files without a key that only the old rules ignore, and one per ignored folder. */
  *#exposedIn(name: string, after: GitIgnore): Generator<string, void> {
    const segments = isTooDeep(name) ? null : unlessRefused(() => this.#folder.list(name));
    if (segments === null && name !== "" && this.#isExposed(name, after)) yield name;
    for (const segment of segments ?? []) {
      const entry = name + segment;
      const stats = unlessRefused(() => this.#folder.stat(entry));
      if (stats === null || resemblesReserved(segment)) continue;
      if (stats.isFile()) {
        if (this.#keys.get(entry) === null && this.#isExposed(entry, after)) yield entry;
      } else if (!stats.isDirectory()) {
        // A link may stand for a file or for a folder.
        const ignoresLink = (git: GitIgnore) => git.ignores(entry) || git.ignores(`${entry}/`);
        if (ignoresLink(this.#before) && !ignoresLink(after)) yield entry;
      } else if (!after.ignores(`${entry}/`)) {
        for (const below of this.#exposedIn(`${entry}/`, after)) {
          yield below;
          if (this.#before.ignores(`${entry}/`)) break;
        }
      }
    }
  }

  #isExposed(name: string, after: GitIgnore): boolean {
    return this.#before.ignores(name) && !after.ignores(name);
  }
}

/** The new content of each rules file that a plan writes or removes in an existing folder. */
function ruleChangesOf(plan: PullPlan): ReadonlyMap<string, Uint8Array> {
  const changes = new Map<string, Uint8Array>();
  for (const { name } of removalsOf(plan)) if (isRulesFile(name)) changes.set(name, NO_RULES);
  for (const { entries } of plan.writes) {
    const [first] = entries;
    if (first && isRulesFile(first.name)) changes.set(first.name, first.bytes ?? NO_RULES);
  }
  return changes;
}

function withoutChangesOf(
  kept: ReadonlySet<string>,
  plan: PullPlan,
  exposed: readonly string[],
): PullPlan {
  const isSkipped = ({ entries, obstacles }: Write): boolean =>
    [...entries, ...obstacles].some(({ name }) => kept.has(name));
  const skipped = new Map(plan.skipped);
  const unwritten = plan.writes.filter(isSkipped).flatMap(({ entries }) => entries);
  for (const { name, isListed } of unwritten) if (isListed) skipped.set(name, "drops_rule");
  const keptRules = plan.removals.map(({ name }) => name).filter((name) => kept.has(name));
  return {
    ...plan,
    skipped,
    writes: plan.writes.filter((write) => !isSkipped(write)),
    removals: plan.removals.filter(({ name }) => !kept.has(name)),
    keptRules: [...plan.keptRules, ...keptRules],
    exposed: unwritten.length === 0 ? plan.exposed : [...plan.exposed, ...exposed],
  };
}

function isRulesFile(name: string): boolean {
  return name === parentOf(name) + RULES_FILE;
}

function foldersAbove(name: string): string[] {
  return name === "" ? [] : [parentOf(name), ...foldersAbove(parentOf(name))];
}
