/** Backups in a folder, which all nodes may share. */
import { randomUUID } from "node:crypto";
import { createReadStream, createWriteStream, type Stats } from "node:fs";
import { chmod, chown, mkdir, opendir, rename, rm, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { syncDirectory } from "../../lib/files.nodejs.ts";
import {
  type BackupTarget,
  CLUSTER_PREFIX,
  NAMES_PER_SLICE,
  type StoredBackup,
  parseBackupName,
} from "./target.ts";

const TEMPORARY_SUFFIX = ".tmp";
/** A temporary file that is unchanged for this long is abandoned. Stalled backups abort sooner. */
const ABANDONED_MS = 10 * 60_000;
const GROUP_WRITE = 0o020;

export class FolderTarget implements BackupTarget {
  readonly text: string;
  readonly recipients = "none";

  constructor(path: string) {
    this.text = path;
  }

  storedBytes(bytes: number): number {
    return bytes;
  }

  async list(): Promise<readonly StoredBackup[]> {
    await mkdir(this.text, { recursive: true });
    const stored: StoredBackup[] = [];
    // Stat the files one at a time, so that a hung mount cannot block all of libuv's threads, which
    // the WAL also needs.
    for (const name of (await this.names("", "")).toSorted()) {
      const one = parseBackupName(name, 0);
      if (one === null) continue;
      const stats = await this.#stat(one.name);
      if (stats !== null) stored.push({ ...one, bytes: stats.size });
    }
    return stored;
  }

  async names(folder: string, after: string): Promise<readonly string[]> {
    const names: string[] = [];
    try {
      // An archive has tens of thousands of files, which `readdir` would deliver in one turn.
      const entries = await opendir(this.#pathOf(folder), { bufferSize: NAMES_PER_SLICE });
      for await (const { name } of entries) if (name > after) names.push(name);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    }
    return names;
  }

  async sizes(folder: string, after: string): Promise<ReadonlyMap<string, number>> {
    const sizes = new Map<string, number>();
    for (const name of await this.names(folder, after)) {
      const stats = await this.#stat(`${folder}/${name}`);
      if (stats !== null) sizes.set(name, stats.size);
    }
    return sizes;
  }

  async write(name: string, source: Readable, signal: AbortSignal): Promise<void> {
    const folder = dirname(this.#pathOf(name));
    if ((await mkdir(folder, { recursive: true })) !== undefined) await syncDirectory(this.text);
    // The name is unique, because two nodes may start a backup in the same second.
    const temporary = this.#pathOf(`${name.replace("/", "-")}-${randomUUID()}${TEMPORARY_SUFFIX}`);
    try {
      // A backup contains all data, so it starts out readable by its owner alone.
      await writeFile(temporary, "", { mode: 0o600 });
      await this.#shareWithGroup(temporary, folder);
      await this.#removeUnfinished(name, temporary);
      await pipeline(source, createWriteStream(temporary, { flags: "r+", flush: true }), {
        signal,
      });
      await rename(temporary, this.#pathOf(name));
    } finally {
      await rm(temporary, { force: true });
    }
    await syncDirectory(folder);
  }

  async storedAt(name: string): Promise<number | null> {
    return (await this.#stat(name))?.mtimeMs ?? null;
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

  /**
   * Nodes that share a folder may have different user ids. If the folder's group may write to it,
   * that group gets the same access to the archive's folder, and may read the files.
   */
  async #shareWithGroup(file: string, folder: string): Promise<void> {
    const { mode, gid } = await stat(this.text);
    if ((mode & GROUP_WRITE) === 0) return;
    // These fail if another user owns the folder, or this user is not in the group.
    const share = async (path: string, shared: number) => {
      await chown(path, -1, gid);
      await chmod(path, shared);
    };
    await share(file, 0o640).catch(() => {});
    if (folder !== dirname(file)) await share(folder, mode & 0o7777).catch(() => {});
  }

  /**
   * Removes temporary files left by nodes of this cluster that crashed during a backup. A file
   * server has its own clock, so their ages are measured against the `fresh` file.
   */
  async #removeUnfinished(next: string, fresh: string): Promise<void> {
    const { mtimeMs: now } = await stat(fresh);
    const clusterPrefix = CLUSTER_PREFIX.exec(next)?.[0] ?? next;
    const names = await this.names("", "");
    const left = names.filter(
      (name) => name.startsWith(clusterPrefix) && name.endsWith(TEMPORARY_SUFFIX),
    );
    for (const name of left) {
      // Keep recent files: another node may still be writing them.
      const stats = await this.#stat(name);
      if (stats !== null && now - stats.mtimeMs > ABANDONED_MS) await this.remove(name);
    }
  }
}
