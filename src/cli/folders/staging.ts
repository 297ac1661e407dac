/**
 * Writes new files durably, where no reader looks for them. Each destination has its own staging
 * folder, so a rename never crosses a mount, and a missing permission shows before any change. The
 * files have their final names there, so the file system reports the names that it cannot hold.
 */
import { randomBytes } from "node:crypto";
import { closeSync, fsync, mkdirSync, openSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { isUnsupportedSync } from "../../lib/files.nodejs.ts";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";
import type { Progress } from "../output/progress.ts";
import { pluralize } from "../output/units.ts";
import { type Folder, hasCode, isRefusedName, parentOf } from "./folder.ts";
import { isFolderName, type SkipReason } from "./names.ts";
import { copyOwnerAndMode } from "./pull-ownership.ts";
import { type NewEntry, STAGING, type Write } from "./pull-plan.ts";

export interface StagingOptions {
  readonly folder: Folder;
  /** Receives the keys whose names the file system refuses. */
  readonly skipped: Map<string, SkipReason>;
  readonly progress: Progress;
  readonly signal: AbortSignal;
}

const RANDOM_BYTES = 4;
/** The bytes that staging adds to a path. */
export const STAGING_PATH_BYTES = STAGING.length + 2 * RANDOM_BYTES + 1;
/** The number of files that are synced together, which lets the file system share its work. */
const OPEN_FILES_MAX = 64;

export class Staging {
  readonly #options: StagingOptions;
  readonly #folder: Folder;
  readonly #segment = newSegment();
  /** The folders that have a staging folder. */
  readonly #parents = new Set<string>();
  /** The descriptors of the entries that are not synced yet, by name. */
  readonly #unsynced = new Map<string, number>();
  #count = 0;

  constructor(options: StagingOptions) {
    this.#options = options;
    this.#folder = options.folder;
  }

  /** Returns the writes without their skipped entries. Rejects with CommandError. */
  async stage(writes: readonly Write[]): Promise<Write[]> {
    const staged: Write[] = [];
    try {
      for (const write of writes) {
        const entries = await this.#stageEntries(write);
        if (entries.length > 0) staged.push({ ...write, entries });
      }
      await this.#sync();
    } catch (error) {
      // A lost staging folder is the better explanation.
      if (error instanceof CommandError) this.requireIntact();
      throw error;
    }
    return staged;
  }

  /** Throws CommandError if another pull has taken a staging folder for a leftover. */
  requireIntact(): void {
    for (const parent of this.#parents) {
      if (unlessRefused(() => this.#folder.stat(parent + this.#segment)) !== null) continue;
      const text = `the files staged in ${this.#folder.display(parent)} are gone`;
      throw new CommandError(`${text}; is another pull writing there?`, EXIT.failed);
    }
  }

  /** The name under which an entry is staged. */
  stagedName(parent: string, name: string): string {
    return `${parent}${this.#segment}/${name.slice(parent.length)}`;
  }

  /** Removes the staging folders. One that remains is removed by a later pull. */
  remove(): void {
    for (const file of this.#unsynced.values()) closeSync(file);
    this.#unsynced.clear();
    for (const parent of this.#parents) {
      const path = this.#folder.pathOf(parent + this.#segment);
      unlessRefused(() => rmSync(path, { recursive: true, force: true }));
    }
    this.#parents.clear();
  }

  async #stageEntries({ parent, entries }: Write): Promise<NewEntry[]> {
    const staged: NewEntry[] = [];
    let refused: { readonly name: string; readonly reason: SkipReason } | null = null;
    for (const entry of entries) {
      const isInRefused = refused?.name.endsWith("/") && entry.name.startsWith(refused.name);
      if (!isInRefused) {
        const reason = this.#create(parent, entry);
        refused = reason === null ? null : { name: entry.name, reason };
      }
      if (refused === null) staged.push(entry);
      else if (entry.isListed) this.#options.skipped.set(entry.name, refused.reason);
      if (this.#unsynced.size >= OPEN_FILES_MAX) await this.#sync();
    }
    // A new folder is synced once it has all its entries.
    for (const { name } of staged.filter(({ bytes }) => bytes === null)) {
      try {
        this.#unsynced.set(name, openSync(this.#folder.pathOf(this.stagedName(parent, name)), "r"));
      } catch (error) {
        throw this.#folder.failure("write", name, error);
      }
      if (this.#unsynced.size >= OPEN_FILES_MAX) await this.#sync();
    }
    return staged;
  }

  /** Returns why the file system refuses the name, or null. */
  #create(parent: string, { name, bytes, replaces }: NewEntry): SkipReason | null {
    this.#options.progress.show(`writing ${pluralize(++this.#count, "file")}`);
    this.#prepare(parent);
    const path = this.#folder.pathOf(this.stagedName(parent, name));
    let file: number | null = null;
    try {
      if (bytes === null) mkdirSync(path);
      else file = openSync(path, "wx");
    } catch (error) {
      if (hasCode(error, "EEXIST")) return "collision";
      if (isRefusedName(error)) return "invalid_name";
      throw this.#folder.failure("write", name, error);
    }
    if (file === null || bytes === null) return null;
    this.#unsynced.set(name, file);
    try {
      writeFileSync(file, bytes);
    } catch (error) {
      throw this.#folder.failure("write", name, error);
    }
    try {
      if (replaces !== null) copyOwnerAndMode(replaces, file);
    } catch (error) {
      throw this.#folder.failure("keep the owner and mode of", name, error);
    }
    return null;
  }

  /** Only its owner can enter a staging folder, as a secret gets its mode after its content. */
  #prepare(parent: string): void {
    if (this.#parents.has(parent)) return;
    this.#folder.requireFolders([parent]);
    try {
      mkdirSync(this.#folder.pathOf(parent + this.#segment), { mode: 0o700 });
    } catch (error) {
      throw this.#folder.failure("write in", parent, error);
    }
    this.#parents.add(parent);
  }

  async #sync(): Promise<void> {
    const files = [...this.#unsynced];
    this.#unsynced.clear();
    const results = await Promise.allSettled(
      files.map(([name, file]) =>
        promisify(fsync)(file)
          .finally(() => closeSync(file))
          .catch((error: unknown) => {
            if (isFolderName(name) && isUnsupportedSync(error)) return;
            throw this.#folder.failure("write", name, error);
          }),
      ),
    );
    for (const result of results) if (result.status === "rejected") throw result.reason;
    this.#options.signal.throwIfAborted();
  }
}

/**
 * Removes the staging folder of another pull, if the user may. That pull may still run. The rename
 * takes all its files at once, so it fails instead of putting a part of them in place.
 */
export function removeLeftover(folder: Folder, name: string): void {
  const taken = parentOf(name) + newSegment();
  unlessRefused(() => {
    renameSync(folder.pathOf(name), folder.pathOf(taken));
    const segments = folder.stat(taken)?.isDirectory() === true ? folder.list(taken) : [];
    // A rename that the other pull has already begun can still move one entry out.
    for (const segment of segments) {
      unlessRefused(() => removeAtomically(folder, `${taken}/${segment}`));
    }
    rmSync(folder.pathOf(taken), { recursive: true, force: true });
  });
}

/** An entry that another process renames meanwhile is either whole or gone. */
function removeAtomically(folder: Folder, name: string): void {
  const renamed = folder.pathOf(parentOf(name) + newSegment());
  renameSync(folder.pathOf(name), renamed);
  rmSync(renamed, { recursive: true, force: true });
}

function newSegment(): string {
  return STAGING + randomBytes(RANDOM_BYTES).toString("hex");
}
