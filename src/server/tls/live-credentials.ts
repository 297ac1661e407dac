/** TLS credentials that are reloaded on SIGHUP, and shortly after their files change. */
import { stat } from "node:fs/promises";
import type { RevocationCheck } from "./certs/revoked.ts";
import type { Jobs } from "../../lib/jobs.nodejs.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import type { Log } from "../process/log.ts";
import {
  parseOrThrow,
  readCredentials,
  type TlsCredentials,
  type TlsFiles,
  type TlsPolicy,
} from "./credentials.ts";
import { Revocations } from "./revocations.ts";
import { DAY_MS, validityWarning } from "./validity.ts";

/** The files are polled, because `fs.watch` would miss changes behind symbolic links. */
const POLL_INTERVAL_MS = 1_000;

type TlsLog = Pick<Log, "info" | "warn" | "error">;

interface Source {
  readonly files: TlsFiles;
  readonly policy: TlsPolicy;
  readonly log: TlsLog;
}

interface Loaded extends TlsCredentials {
  /** Null if there is no revocation list. */
  readonly isRevoked: RevocationCheck | null;
}

export class LiveCredentials {
  readonly revocations = new Revocations();
  readonly #files: TlsFiles;
  readonly #policy: TlsPolicy;
  readonly #log: TlsLog;
  readonly #onChange: ((now: TlsCredentials) => void)[] = [];
  #current: Loaded;
  /** The state of the files at the last reload (`#read`) and at the last poll (`#seen`). */
  #read: string;
  #seen: string;
  #warned = { text: "", at: 0 };

  private constructor({ files, policy, log }: Source, loaded: Loaded, state: string) {
    this.#files = files;
    this.#policy = policy;
    this.#log = log;
    this.#read = state;
    this.#seen = state;
    this.#current = loaded;
    this.#apply(loaded);
    process.on("SIGHUP", () => void this.#attempt(() => this.#reload()));
  }

  /** Rejects with OperatorError if the files cannot be used. */
  static async open(
    files: TlsFiles,
    log: TlsLog,
    policy: TlsPolicy = {},
  ): Promise<LiveCredentials> {
    const state = await stateOf(files);
    return new LiveCredentials({ files, policy, log }, await load(files, policy), state);
  }

  get current(): TlsCredentials {
    return this.#current;
  }

  /** Calls `run` after each change. */
  onChange(run: (now: TlsCredentials) => void): void {
    this.#onChange.push(run);
  }

  /** The dates have their own job, so that a hung file system does not stop their check. */
  follow(jobs: Jobs): void {
    jobs.every("the TLS file check", POLL_INTERVAL_MS, () => this.#attempt(() => this.#poll()));
    jobs.every("the TLS date check", POLL_INTERVAL_MS, () => this.#attempt(() => this.#refresh()));
  }

  #refresh(): void {
    const current = this.#current;
    if (current.isOutdated()) this.#apply({ ...current, ...current.refresh() });
    this.#checkDates();
  }

  /** No failure may end the node, because all members can get the same files at once. */
  async #attempt(step: () => void | Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      const context = error instanceof OperatorError ? "" : `cannot reload ${this.#files.cert}: `;
      this.#log.error(`${context}${(error as Error).message}; the old files stay in use`);
    }
  }

  /** Reloads once two polls see the same state, because the files are replaced one at a time. */
  async #poll(): Promise<void> {
    const state = await stateOf(this.#files);
    const isSettled = state === this.#seen;
    this.#seen = state;
    if (isSettled && state !== this.#read) await this.#reload();
  }

  async #reload(): Promise<void> {
    this.#read = await stateOf(this.#files);
    const loaded = await load(this.#files, this.#policy);
    this.#apply(loaded);
    this.#log.info(`reloaded ${this.#files.cert}: it is valid until ${loaded.certificate.validTo}`);
  }

  #apply(loaded: Loaded): void {
    for (const run of this.#onChange) run(loaded);
    this.#current = loaded;
    const { isRevoked, authorities, problems } = loaded;
    if (isRevoked !== null) this.revocations.update(isRevoked, authorities);
    for (const problem of problems) this.#log.error(problem);
    this.#checkDates();
  }

  /** Logs the warnings when they change, and repeats them daily. */
  #checkDates(): void {
    const { validities, isRevoked } = this.#current;
    const what = `the revocation list ${this.#files.crl}`;
    const lists = isRevoked?.periods.map((period) => ({ what, ...period })) ?? [];
    const now = Date.now();
    const lines = [...validities, ...lists].flatMap((each) => validityWarning(each, now) ?? []);
    const text = lines.join();
    if (text === this.#warned.text && now < this.#warned.at + DAY_MS) return;
    this.#warned = { text, at: now };
    for (const line of lines) this.#log.warn(line);
  }
}

async function load(files: TlsFiles, policy: TlsPolicy): Promise<Loaded> {
  // Imported lazily, because most nodes have no revocation list.
  const lists = files.crl === null ? null : await import("./certs/revoked.ts");
  const credentials = readCredentials(files, policy);
  const { crl } = credentials;
  if (lists === null || crl === null) return { ...credentials, isRevoked: null };
  const isRevoked = parseOrThrow(files.crl, "revocation list", () =>
    lists.parseRevocationLists(crl),
  );
  return { ...credentials, isRevoked };
}

/** Returns a fingerprint that changes when any file, or a symbolic link in its path, changes. */
async function stateOf({ cert, key, ca, crl, outgoing }: TlsFiles): Promise<string> {
  const all = [cert, key, ca, crl, outgoing?.cert, outgoing?.key];
  const files = all.filter((file) => typeof file === "string");
  const states = files.map(async (file) => {
    try {
      const { ino, size, mtimeMs, mode, uid, gid } = await stat(file);
      return `${ino} ${size} ${mtimeMs} ${mode} ${uid} ${gid}`;
    } catch (error) {
      return String((error as NodeJS.ErrnoException).code);
    }
  });
  return (await Promise.all(states)).join();
}
