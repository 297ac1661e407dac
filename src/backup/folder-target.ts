/** Backups in a folder, which all nodes may share. */
import { randomUUID } from "node:crypto";
import { createReadStream, createWriteStream, type Stats } from "node:fs";
import { mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { syncDirectory } from "../lib/node-files.ts";
import { type BackupTarget, CLUSTER_PREFIX, type StoredBackup, parseBackupName } from "./target.ts";

const TEMPORARY_SUFFIX = ".tmp";
/** A temporary file that is unchanged for this long is abandoned. Stalled backups abort sooner. */
const ABANDONED_MS = 10 * 60_000;

export class FolderTarget implements BackupTarget {
  readonly text: string;

  constructor(path: string) {
    this.text = path;
  }

  async list(): Promise<readonly StoredBackup[]> {
    await mkdir(this.text, { recursive: true });
    const names = await readdir(this.text);
    const found = names.flatMap((name) => parseBackupName(name, 0) ?? []);
    const stored: StoredBackup[] = [];
    // Stat the files one at a time, so that a hung mount cannot block all of libuv's threads, which
    // the WAL also needs.
    for (const one of found) {
      const stats = await this.#stat(one.name);
      if (stats !== null) stored.push({ ...one, bytes: stats.size });
    }
    return stored;
  }

  async names(folder: string, after: string): Promise<readonly string[]> {
    try {
      return (await readdir(this.#pathOf(folder))).filter((name) => name > after);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
      throw error;
    }
  }

  async write(name: string, source: Readable, signal: AbortSignal): Promise<void> {
    const folder = dirname(this.#pathOf(name));
    if ((await mkdir(folder, { recursive: true })) !== undefined) await syncDirectory(this.text);
    await this.#removeUnfinished(name);
    // The name is unique, because two nodes may start a backup in the same second.
    const temporary = this.#pathOf(`${name.replace("/", "-")}-${randomUUID()}${TEMPORARY_SUFFIX}`);
    try {
      // A backup contains all data, so only its owner may read it.
      const file = createWriteStream(temporary, { mode: 0o600, flush: true });
      await pipeline(source, file, { signal });
      await rename(temporary, this.#pathOf(name));
    } finally {
      await rm(temporary, { force: true });
    }
    await syncDirectory(folder);
  }

  async read(name: string): Promise<Readable> {
    return createReadStream(this.#pathOf(name));
  }

  remove(name: string): Promise<void> {
    return rm(this.#pathOf(name), { force: true });
  }

  #pathOf(name: string): string {
    return join(this.text, name);
  }

  /** Returns null if another node has just removed or renamed the file. */
  async #stat(name: string): Promise<Stats | null> {
    try {
      return await stat(this.#pathOf(name));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
      throw error;
    }
  }

  /** Removes temporary files left by nodes of this cluster that crashed during a backup. */
  async #removeUnfinished(next: string): Promise<void> {
    const clusterPrefix = CLUSTER_PREFIX.exec(next)?.[0] ?? next;
    const names = await readdir(this.text);
    const left = names.filter(
      (name) => name.startsWith(clusterPrefix) && name.endsWith(TEMPORARY_SUFFIX),
    );
    for (const name of left) {
      // Keep recent files: another node may still be writing them.
      const stats = await this.#stat(name);
      if (stats !== null && Date.now() - stats.mtimeMs > ABANDONED_MS) await this.remove(name);
    }
  }
}
