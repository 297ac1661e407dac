/** Reads all files of a folder for a push. A file that cannot be read must not look deleted. */
import { Buffer } from "node:buffer";
import { lstatSync, readlinkSync, realpathSync, type Stats, statSync } from "node:fs";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../core/kv/mvcc/key.ts";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";
import type { Progress } from "../output/progress.ts";
import { pluralize } from "../output/units.ts";
import type { IsExcluded } from "./exclusions.ts";
import { type Folder, readWholeFile } from "./folder.ts";
import { isReserved, isTooDeep, segmentsOf } from "./names.ts";

export interface FolderContent {
  readonly files: ReadonlyMap<string, Buffer>;
  /** The names of the folders, with their trailing slashes. */
  readonly folders: ReadonlySet<string>;
  /** For each file that is read through a link, the name of its target in the folder. */
  readonly targets: ReadonlyMap<string, string>;
}

export interface SourceOptions {
  /** The prefix of the keys, as a byte string. */
  readonly prefix: string;
  readonly isExcluded: IsExcluded;
  readonly progress: Progress;
}

/** An entry of the folder, or what its link points to. */
interface Entry {
  readonly name: string;
  /** The path without links, as a byte string. */
  readonly real: string;
  readonly stats: Stats;
}

/** All files are held in memory, and links to folders can multiply them. */
const ENTRIES_MAX = 1_000_000;
const TOTAL_BYTES_MAX = 1024 ** 3;

/**
 * Kubernetes mounts a ConfigMap or Secret as links into `..data`, which links to a dated folder.
 * During an update, there is a second dated folder, and `..data_tmp`.
 */
const MOUNT_LINK = "..data";
const DATED_FOLDER = /^\.\.\d{4}(_\d\d){5}\.\d+$/;

/** Throws CommandError, which names the file. */
export function readFolder(folder: Folder, options: SourceOptions): FolderContent {
  return new FolderReader(folder, options).read();
}

class FolderReader {
  readonly #folder: Folder;
  readonly #options: SourceOptions;
  readonly #files = new Map<string, Buffer>();
  readonly #folders = new Set<string>();
  readonly #targets = new Map<string, string>();
  /** The real paths of the folders that are being read, from the outermost one. */
  readonly #open: string[] = [];
  #totalBytes = 0;

  constructor(folder: Folder, options: SourceOptions) {
    this.#folder = folder;
    this.#options = options;
  }

  read(): FolderContent {
    try {
      this.#readFolder("", this.#realPathOf(""));
    } catch (error) {
      throw this.#folder.failure("read", "", error);
    }
    return { files: this.#files, folders: this.#folders, targets: this.#targets };
  }

  #readFolder(parent: string, real: string): void {
    this.#folders.add(parent);
    this.#open.push(real.endsWith("/") ? real : `${real}/`);
    for (const segment of this.#list(parent)) {
      if (isReserved(segment)) continue;
      const name = parent + segment;
      try {
        this.#readEntry(name, this.#open.at(-1) + segment);
      } catch (error) {
        const { message } = this.#folder.failure("read", name, error);
        throw new CommandError(`${message}; fix it, or add --exclude`, EXIT.failed);
      }
    }
    this.#open.pop();
  }

  /** Lists a folder. The files of a mount are read only through their links. */
  #list(parent: string): readonly string[] {
    const segments = this.#folder.list(parent);
    if (!segments.includes(MOUNT_LINK) || !this.#isMount(parent)) return segments;
    return segments.filter((each) => !each.startsWith(MOUNT_LINK) && !DATED_FOLDER.test(each));
  }

  #isMount(parent: string): boolean {
    const link = parent + MOUNT_LINK;
    if (this.#folder.stat(link)?.isSymbolicLink() !== true) return false;
    const target = readlinkSync(this.#folder.pathOf(link), "latin1");
    return DATED_FOLDER.test(target) && this.#folder.stat(parent + target)?.isDirectory() === true;
  }

  #readEntry(name: string, path: string): void {
    const { isExcluded } = this.#options;
    if (isExcluded(name)) return;
    const found = lstatSync(this.#folder.pathOf(name));
    if (!found.isFile() && !this.#leadsToFile(name) && isExcluded(`${name}/`)) return;
    if (isTooDeep(name)) throw this.#folder.refusal(name, "is nested too deeply");
    const entry = found.isSymbolicLink() ? this.#follow(name) : { name, real: path, stats: found };
    if (entry.stats.isFile()) this.#readFile(entry);
    else if (!entry.stats.isDirectory())
      throw this.#folder.refusal(name, "is a FIFO, socket or device");
    else if (this.#open.includes(`${entry.real}/`))
      throw this.#folder.refusal(name, "is a link loop");
    else this.#readFolder(`${name}/`, entry.real);
    const count = this.#files.size + this.#folders.size;
    if (count <= ENTRIES_MAX && this.#totalBytes <= TOTAL_BYTES_MAX) return;
    const text = `${this.#folder.display("")} has more than ${ENTRIES_MAX} files or 1 GiB`;
    throw new CommandError(`${text}: push a smaller folder`, EXIT.failed);
  }

  /** A link that dangles may have led to a folder, so a glob for folders still excludes it. */
  #leadsToFile(name: string): boolean {
    return unlessRefused(() => statSync(this.#folder.pathOf(name)))?.isFile() === true;
  }

  #follow(name: string): Entry {
    const real = this.#realPathOf(name);
    const [root = ""] = this.#open;
    if (!`${real}/`.startsWith(root))
      throw this.#folder.refusal(name, "is a link that leaves the folder");
    // The `.git` of a checkout can hold credentials.
    if (segmentsOf(real.slice(root.length)).includes(".git")) {
      throw this.#folder.refusal(name, "is a link into .git");
    }
    return { name, real, stats: lstatSync(Buffer.from(real, "latin1")) };
  }

  #readFile({ name, real, stats: { size } }: Entry): void {
    const { prefix, progress } = this.#options;
    if (prefix.length + name.length > KEY_BYTES_MAX) {
      throw this.#folder.refusal(name, `needs a key of more than ${KEY_BYTES_MAX} bytes`);
    }
    if (size > VALUE_BYTES_MAX) throw this.#folder.refusal(name, "is too large for a value");
    const bytes = readWholeFile(Buffer.from(real, "latin1"), size);
    if (bytes === null) throw this.#folder.refusal(name, "has changed while it was read");
    this.#files.set(name, bytes);
    const target = real.slice(this.#open[0]?.length);
    if (target !== name) this.#targets.set(name, target);
    this.#totalBytes += size;
    progress.show(`reading ${pluralize(this.#files.size, "file")}`);
  }

  #realPathOf(name: string): string {
    return realpathSync.native(this.#folder.pathOf(name), "latin1");
  }
}
