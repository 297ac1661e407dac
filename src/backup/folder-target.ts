/** Backups in a folder, which all nodes may share. */
import { randomUUID } from "node:crypto";
import { createReadStream, createWriteStream, type Stats } from "node:fs";
import { mkdir, readdir, rename, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { syncDirectory } from "../lib/node-files.ts";
import { type BackupTarget, type StoredBackup, parseBackupName } from "./target.ts";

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
    const sized = found.map(async (one) => {
      const stats = await this.#stat(one.name);
      return stats === null ? [] : [{ ...one, bytes: stats.size }];
    });
    return (await Promise.all(sized)).flat();
  }

  async write(name: string, source: Readable, signal: AbortSignal): Promise<void> {
    await this.#removeUnfinished(name);
    // The name is unique, because two nodes may start a backup in the same second.
    const temporary = this.#pathOf(`${name}-${randomUUID()}${TEMPORARY_SUFFIX}`);
    try {
      // A backup contains all data, so only its owner may read it.
      const file = createWriteStream(temporary, { mode: 0o600, flush: true });
      await pipeline(source, file, { signal });
      await rename(temporary, this.#pathOf(name));
    } finally {
      await rm(temporary, { force: true });
    }
    await syncDirectory(this.text);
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
    const clusterPrefix = next.slice(0, next.lastIndexOf("-"));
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
