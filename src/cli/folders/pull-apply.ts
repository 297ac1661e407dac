/** Carries out the plan of a pull: stages all files, and only then changes the folder. */
import { accessSync, constants, mkdirSync, renameSync, rmdirSync, unlinkSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { must } from "../../lib/assert.ts";
import { byteStringToText } from "../../lib/buffer.nodejs.ts";
import { syncDirectory } from "../../lib/files.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";
import { type Folder, parentOf } from "./folder.ts";
import { isFolderName } from "./names.ts";
import type { PlannedEntry, PullPlan, Write } from "./pull-plan.ts";
import { removeLeftover, Staging, type StagingOptions } from "./staging.ts";

export interface ApplyOptions extends Omit<StagingOptions, "skipped"> {
  /** Called once before the first change. */
  readonly beforeChange: () => Promise<void>;
  /** Called for each deleted file after the last change, also if a change has failed. */
  readonly onDeleted: (name: string) => void;
}

interface Commit {
  readonly folder: Folder;
  readonly staging: Staging;
  /** Receives the entries that have been removed. */
  readonly removed: PlannedEntry[];
}

/**
 * Returns the plan without the names that the file system has refused. Rejects with CommandError,
 * whose exit code tells whether the folder has changed, or with the signal's reason.
 */
export async function applyPlan(plan: PullPlan, options: ApplyOptions): Promise<PullPlan> {
  const { folder } = options;
  folder.requireFolders(plan.leftovers.map(parentOf));
  for (const name of plan.leftovers) removeLeftover(folder, name);
  if (plan.writes.length + plan.removals.length === 0) return plan;
  await createRoot(folder);
  requireRemovable(folder, removalsOf(plan));
  const staging = new Staging({ ...options, skipped: plan.skipped });
  const removed: PlannedEntry[] = [];
  let staged: PullPlan;
  try {
    staged = { ...plan, writes: await staging.stage(plan.writes) };
    if (staged.writes.length + staged.removals.length === 0) return staged;
    await options.beforeChange();
    folder.requireFolders(foldersOf(staged));
    staging.requireIntact();
    commit(staged, { folder, staging, removed });
  } finally {
    staging.remove();
    options.progress.end();
    for (const { name, isListed } of removed) if (isListed) options.onDeleted(name);
  }
  await syncParents(folder, staged).catch(throwAsHalfway);
  return staged;
}

export function removalsOf({ writes, removals }: PullPlan): PlannedEntry[] {
  return [...writes.flatMap(({ obstacles }) => obstacles), ...removals];
}

/** The existing folders that a plan changes or removes. */
function foldersOf(plan: PullPlan): Set<string> {
  const folders = new Set(plan.writes.map(({ parent }) => parent));
  for (const { name } of removalsOf(plan)) folders.add(isFolderName(name) ? name : parentOf(name));
  return folders;
}

async function createRoot(folder: Folder): Promise<void> {
  const root = resolve(byteStringToText(folder.root));
  try {
    const first = mkdirSync(byteStringToText(folder.root), { recursive: true });
    if (first === undefined) return;
    for (let path = root; path.length >= resolve(first).length; path = dirname(path)) {
      await syncDirectory(dirname(path));
    }
  } catch (error) {
    throw folder.failure("create", "", error);
  }
}

/** Staging finds a missing permission only where files are written. */
function requireRemovable(folder: Folder, removals: readonly PlannedEntry[]): void {
  for (const parent of new Set(removals.map(({ name }) => parentOf(name)))) {
    attempt(folder, ["delete in", parent], () => accessSync(folder.pathOf(parent), constants.W_OK));
  }
}

/** Synchronous, so that no signal ends it halfway. Files that are only deleted go last. */
function commit({ writes, removals }: PullPlan, { folder, staging, removed }: Commit): void {
  let hasChanged = false;
  const remove = (entry: PlannedEntry): void => {
    const { name } = entry;
    const removeEntry = isFolderName(name) ? rmdirSync : unlinkSync;
    attempt(folder, ["delete", name], () => removeEntry(folder.pathOf(name)));
    removed.push(entry);
    hasChanged = true;
  };
  const rename = ({ parent, entries }: Write): void => {
    const { name } = must(entries[0], "a write has no entry");
    const staged = folder.pathOf(staging.stagedName(parent, name));
    attempt(folder, ["replace", name], () => renameSync(staged, folder.pathOf(name)));
    hasChanged = true;
  };
  try {
    for (const write of writes) {
      write.obstacles.forEach(remove);
      rename(write);
    }
    removals.forEach(remove);
  } catch (error) {
    if (hasChanged) throwAsHalfway(error);
    throw error;
  }
}

/** Makes the renames and removals durable. */
async function syncParents(folder: Folder, plan: PullPlan): Promise<void> {
  const parents = new Set(plan.writes.map(({ parent }) => parent));
  for (const { name } of plan.removals) parents.add(parentOf(name));
  for (const { name } of plan.removals) parents.delete(name);
  for (const parent of parents) {
    await syncDirectory(folder.pathOf(parent)).catch((error: unknown) => {
      throw folder.failure("sync", parent, error);
    });
  }
}

function throwAsHalfway(error: unknown): never {
  if (!(error instanceof CommandError)) throw error;
  throw new CommandError(`${error.message}; only some files have changed`, EXIT.partly);
}

function attempt(
  folder: Folder,
  [action, name]: readonly [action: string, name: string],
  work: () => void,
): void {
  try {
    work();
  } catch (error) {
    throw folder.failure(action, name, error);
  }
}
