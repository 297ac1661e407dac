/** The program of a pull, and the file that says that it has yet to succeed. */
import { rm, writeFile } from "node:fs/promises";
import { syncDirectory } from "../../lib/files.nodejs.ts";
import { EXIT } from "../exit.ts";
import { runProgram } from "../child/run-program.ts";
import type { Session } from "../session.ts";
import type { Folder } from "./folder.ts";

const PENDING = ".quorate-pending";

/** Without a program, it does nothing. Its methods reject with CommandError. */
export class Reload {
  readonly #session: Session;
  readonly #folder: Folder;
  readonly #words: readonly string[];
  /** Kept beside the file, which an overlapping pull removes after its own program. */
  #hasMarked = false;

  constructor(session: Session, folder: Folder, words: readonly string[]) {
    this.#session = session;
    this.#folder = folder;
    this.#words = words;
  }

  /** Must be called before the first change, so that a crash cannot lose the reload. */
  async markPending(): Promise<void> {
    if (this.#words.length === 0) return;
    try {
      // The exclusive flag never follows a link.
      if (!this.#isPending) await writeFile(this.#folder.pathOf(PENDING), "", { flag: "wx" });
      await syncDirectory(this.#folder.pathOf(""));
    } catch (error) {
      throw this.#folder.failure("write", PENDING, error);
    }
    this.#hasMarked = true;
  }

  /** Must be called only while the folder holds all of `revision`. Resolves to the exit code. */
  async runIfPending(revision: number): Promise<number> {
    if (this.#words.length === 0) return EXIT.done;
    if (!this.#hasMarked && !this.#isPending) return EXIT.done;
    const { environment, warn } = this.#session;
    const env = { ...environment, QUORATE_REVISION: String(revision) };
    const code = await runProgram(this.#words, { env, warn });
    if (code !== EXIT.done) return code;
    this.#hasMarked = false;
    try {
      await rm(this.#folder.pathOf(PENDING), { force: true });
      await syncDirectory(this.#folder.pathOf(""));
    } catch (error) {
      warn(`${this.#folder.failure("delete", PENDING, error).message}; the program may run again`);
    }
    return code;
  }

  get #isPending(): boolean {
    try {
      return this.#folder.stat(PENDING) !== null;
    } catch (error) {
      throw this.#folder.failure("read", PENDING, error);
    }
  }
}
