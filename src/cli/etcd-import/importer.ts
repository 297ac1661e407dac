/**
 * The steps of an import. A snapshot gives the exact state of etcd at one revision, and a watch
 * from the next revision gives the rest. If etcd compacts what the watch needs, a new snapshot is
 * copied.
 *
 * If etcd has compacted its history, the target is compacted at the same revision, unless it has
 * keys or history outside the prefix, or keys that `--delete-extra` deletes. The import then warns,
 * because a watch that resumes before that revision can miss changes.
 */
import { Code, ConnectError, createClient } from "@connectrpc/connect";
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import { QuorateError } from "../../client/error.ts";
import { LinkedController } from "../../client/linked-controller.ts";
import type { AuthData } from "../../etcd/files/auth-records.ts";
import type { EtcdDatabase } from "../../etcd/files/database.ts";
import { inSlices, readSnapshot } from "../../etcd/files/files.ts";
import { checkSize } from "../../etcd/files/key-scan.ts";
import { LimitViolations, quoteName, UnsupportedError } from "../../etcd/files/limit-violations.ts";
import type { KeyRecord } from "../../etcd/files/records.ts";
import { Auth, type Event, Event_EventType, type WatchResponse } from "../../etcd/proto/etcd_pb.ts";
import { type Key, keyFromBytes } from "../../core/kv/mvcc/key.ts";
import { MalformedError, uint64Of } from "../../lib/bytes.ts";
import { CommandError, EXIT, interruptible } from "../exit.ts";
import { Output } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Session } from "../session.ts";
import { pluralize, formatSize } from "../output/units.ts";
import { AccessError } from "./access-error.ts";
import { Batches, VALUE_BYTES_MAX } from "./batches.ts";
import { type Comparison, compare } from "./compare.ts";
import { ImportedLeases, RENEW_MS } from "./leases.ts";
import { refuseForeignKeys, refuseForeignLeases } from "./foreign-data.ts";
import { canCopyViaGateway, copyViaGateway } from "./gateway-copy.ts";
import { type ImportPlan, planImport } from "./plan.ts";
import { CompactedError, ImportSource, type ImportSourceOptions } from "./source.ts";
import { ImportTarget } from "./target.ts";
import { ImportedUsers } from "./users.ts";
import { WriteLock } from "./write-lock.ts";

export interface EtcdImportOptions extends Omit<ImportSourceOptions, "warn"> {
  readonly prefix: string;
  readonly follows: boolean;
  readonly copiesUsers: boolean;
  /** Whether keys that did not come from etcd may be deleted. */
  readonly deletesExtra: boolean;
  /** Whether to fall back to a plain copy, without revisions, if no snapshot can be imported. */
  readonly allowsPlainCopy: boolean;
}

/** How long to retry once both clusters have responded. With --follow, retries never stop. */
const RETRY_TIMEOUT_MS = 60_000;
/** The attempt limit for stale snapshots, and for comparisons interrupted by a compaction. */
const ATTEMPTS_MAX = 5;
const USERS_NOT_COPIED = "etcd's users and roles are not copied: add --with-users to copy them all";
const NEVER_ABORTED = new AbortController().signal;

/** Resolves to the exit code. Rejects with CommandError, QuorateError or Interrupted. */
export async function importEtcd(session: Session, options: EtcdImportOptions): Promise<number> {
  const importer = new EtcdImporter(session, options);
  try {
    await interruptible((signal) => importer.start(signal));
    await importer.finish();
    return importer.isPartial ? EXIT.partly : EXIT.done;
  } catch (error) {
    if (error instanceof AccessError && options.allowsPlainCopy && !importer.hasWritten) {
      if (!(await canCopyViaGateway(session, options))) throw error;
      session.warn(`copying keys and leases only, without revisions and users: ${error.message}`);
      await interruptible((signal) => copyViaGateway(session, options, signal));
      return EXIT.partly;
    }
    if (!(error instanceof UnsupportedError || error instanceof MalformedError)) throw error;
    const what = error instanceof MalformedError ? "its snapshot is damaged: " : "";
    throw new CommandError(`cannot import from etcd: ${what}${error.message}`, EXIT.failed);
  } finally {
    await importer.close();
  }
}

class EtcdImporter {
  readonly #output: Output;
  readonly #options: EtcdImportOptions;
  readonly #source: ImportSource;
  readonly #target: ImportTarget;
  readonly #leases: ImportedLeases;
  readonly #users: ImportedUsers;
  readonly #lock: WriteLock;
  readonly #batches: Batches;
  readonly #progress = new Progress(new Output(process.stderr));
  readonly #warn: (text: string) => void;
  readonly #isKeySelected: (key: Key) => boolean;
  /** The last etcd revision that was queued for the target, or 0 before the first copy. */
  #revision = 0;
  /** The keys that etcd had at `#revision`. A later snapshot may not record their deletes. */
  #copiedKeys = new Set<Key>();
  /** The users that were copied. */
  #auth: AuthData | null = null;
  #timer: NodeJS.Timeout | undefined;
  #renewing: Promise<unknown> | null = null;
  #isUpdating = false;
  #isPartial = false;
  #hasWritten = false;
  #hasSeenForeignKeys = false;

  constructor({ access, output, warn }: Session, options: EtcdImportOptions) {
    this.#output = output;
    this.#options = options;
    this.#warn = (text) => {
      this.#progress.end();
      warn(text);
    };
    const prefix = textToByteString(options.prefix);
    this.#isKeySelected = (key) => key.startsWith(prefix);
    this.#source = new ImportSource({ ...options, warn: this.#warn });
    this.#target = new ImportTarget(access);
    this.#leases = new ImportedLeases(this.#source, this.#target, options.prefix);
    this.#users = new ImportedUsers(this.#target, {
      replaces: options.prefix === "",
      warn: this.#warn,
      onLeftOut: (text) => this.#reportLeftOut(text),
    });
    this.#lock = new WriteLock(this.#target, this.#warn);
    this.#batches = new Batches(this.#target, this.#leases);
  }

  /** Whether the target may have been modified. */
  get hasWritten(): boolean {
    return this.#hasWritten;
  }

  /** Whether some data of etcd has been left out. */
  get isPartial(): boolean {
    return this.#isPartial;
  }

  get #sides(): { readonly source: ImportSource; readonly target: ImportTarget } {
    return { source: this.#source, target: this.#target };
  }

  /** Copies a snapshot. With --follow, then copies changes until the signal aborts. */
  async start(signal: AbortSignal): Promise<void> {
    const copied = await this.#withGracePeriod(signal, async () => {
      await this.#source.revision(signal);
      await this.#signIn();
      this.#setRetryTimeout(RETRY_TIMEOUT_MS);
      this.#timer = setInterval(() => this.#renewLeases(), RENEW_MS);
      return this.#copy(signal);
    });
    const revision = this.#revision;
    this.#output.print(`copied ${pluralize(copied, "key")} of revision ${revision}`, {
      copied,
      revision,
    });
    signal.throwIfAborted();
    if (!this.#options.follows) return;
    this.#warn(`following from revision ${revision}; Ctrl-C stops and compares both sides`);
    this.#setRetryTimeout(Number.POSITIVE_INFINITY);
    signal.addEventListener("abort", () => this.#setRetryTimeout(RETRY_TIMEOUT_MS));
    try {
      await this.#follow(Number.POSITIVE_INFINITY, signal);
    } catch (error) {
      if (error !== signal.reason) throw error;
    }
  }

  /** Catches up, compares both sides, and lets the leases expire normally again. */
  async finish(): Promise<void> {
    this.#setRetryTimeout(RETRY_TIMEOUT_MS);
    const { compared, differing, examples, raised } = await this.#compare();
    const isFullImport = this.#options.prefix === "";
    // etcd may keep serving after a prefix import, so its clients may have seen a later revision.
    await this.#raiseRevisionTo(
      isFullImport ? this.#revision : (await this.#source.revision()) + 1,
    );
    if (this.#options.copiesUsers) await this.#updateUsers();
    await this.#leases.update({ imported: this.#revision, takesAll: isFullImport });
    await this.#stopRenewing();
    await this.#leases.release();
    await this.#lock.release();
    if (isFullImport && this.#auth?.isEnabled) await this.#target.users.enable();
    if (differing > 0) {
      const names = examples.map(quoteName).join(", ");
      const text = `${pluralize(differing, "key differs", "keys differ")}, such as ${names}`;
      throw new CommandError(
        `${text}: stop what writes to them here, and import again`,
        EXIT.failed,
      );
    }
    if (raised > 0) {
      this.#warn(
        `${pluralize(raised, "key")} got a later modification revision than in etcd, as this ` +
          "cluster had passed that revision: clients must list them again",
      );
    }
    const same = compared === 1 ? "the only key is" : `all ${compared} keys are`;
    this.#output.print(`${same} the same on both sides`, { compared, differing });
  }

  async close(): Promise<void> {
    this.#progress.end();
    this.#setRetryTimeout(0);
    await this.#stopRenewing();
    await this.#lock.release();
    this.#source.close();
    await this.#target.close();
  }

  /** After an abort, `work` has --timeout to finish its revision. Then its requests are aborted. */
  async #withGracePeriod<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    const disconnect = () => {
      this.#setRetryTimeout(0);
      this.#source.close();
      void this.#target.close();
    };
    let timer: NodeJS.Timeout | undefined;
    const startTimer = () => (timer = setTimeout(disconnect, this.#options.timeoutMs));
    signal.addEventListener("abort", startTimer);
    try {
      return await work();
    } catch (error) {
      signal.throwIfAborted();
      throw error;
    } finally {
      signal.removeEventListener("abort", startTimer);
      clearTimeout(timer);
    }
  }

  #reportLeftOut(text: string): void {
    this.#isPartial = true;
    this.#warn(text);
  }

  #setRetryTimeout(ms: number): void {
    this.#source.retryTimeoutMs = ms;
    this.#target.retryTimeoutMs = ms;
  }

  /** Checks access to the target. Falls back to etcd's user, which an earlier import copied. */
  async #signIn(): Promise<void> {
    const { account } = this.#options;
    try {
      await this.#target.check();
      this.#users.importingUser = (await this.#target.users.status()).user ?? null;
    } catch (error) {
      const needsUser = error instanceof QuorateError && error.code === "AUTH_REQUIRED";
      if (!needsUser || account === null) throw error;
      this.#target.signInAs(account);
      await this.#target.check();
    }
  }

  /** Makes the target match a new snapshot of etcd. Returns the number of keys in the snapshot. */
  #copy(signal: AbortSignal): Promise<number> {
    const { prefix, copiesUsers } = this.#options;
    return this.#withSnapshot(signal, async (database) => {
      const { keys, leases } = database;
      await this.#batches.endRevision();
      await this.#batches.flush();
      let plan = await this.#plan(database);
      await refuseForeignLeases(this.#sides, prefix, keys.leased.keys());
      if (!this.hasWritten) {
        if (copiesUsers) await this.#users.refuseConflicts(database.auth);
        else if (database.auth.users.length > 0) this.#warn(USERS_NOT_COPIED);
        // The lock comes after the checks, so that a refused import never blocks other writers.
        await this.#lock.acquire(prefix);
        if ((await this.#target.revision()) !== plan.revision) plan = await this.#plan(database);
      }
      for (const warning of database.warnings) this.#reportLeftOut(warning);
      this.#hasWritten = true;
      if (copiesUsers) await this.#copyUsers(database.auth);
      for (const id of prefix === "" ? leases.keys() : keys.leased.keys()) {
        if (leases.has(id)) await this.#leases.hold(id, leases);
      }
      await this.#leases.renew();
      let [count, revision] = [0, 0];
      for (const change of plan.changes()) {
        // Aborts only between revisions, so that no revision is partially copied.
        if (change.modRevision !== revision) signal.throwIfAborted();
        revision = change.modRevision;
        await this.#leases.hold(change.lease, leases);
        await this.#batches.add(change);
        this.#progress.show(`${pluralize(++count, "change")} copied`);
      }
      await this.#batches.endRevision();
      await this.#raiseRevisionTo(keys.revision);
      if (keys.compactRevision > plan.revision) await this.#compactAsEtcd(keys.compactRevision);
      this.#revision = keys.revision;
      this.#copiedKeys = new Set(keys.live());
      this.#progress.end();
      return keys.liveKeys;
    });
  }

  async #plan(database: EtcdDatabase): Promise<ImportPlan> {
    const { prefix, deletesExtra } = this.#options;
    const options = { prefix, deletesExtra, copiedKeys: this.#copiedKeys };
    const plan = await planImport(database, this.#target, options);
    // If another client writes a key during the import, the final comparison reports that key.
    if (!this.hasWritten && !deletesExtra) refuseForeignKeys(plan.foreign);
    this.#hasSeenForeignKeys ||= plan.foreign.length > 0;
    return plan;
  }

  /**
   * History that etcd has compacted was not copied, and a compaction tells that to etcd's clients.
   * It would also discard the history of all other keys.
   */
  async #compactAsEtcd(revision: number): Promise<void> {
    const isShared =
      this.#hasSeenForeignKeys || (await this.#target.hasDataOutside(this.#options.prefix));
    if (!isShared) return this.#target.compact(revision);
    this.#warn(
      `etcd's history before revision ${revision} is missing, and this cluster keeps its own: ` +
        "clients that resume a watch from before it must list their keys again",
    );
  }

  async #withSnapshot<Result>(
    signal: AbortSignal,
    use: (database: EtcdDatabase) => Promise<Result>,
  ): Promise<Result> {
    const show = (done: string) => (bytes: number) => {
      signal.throwIfAborted();
      this.#progress.show(`${formatSize(bytes)} of etcd's snapshot ${done}`);
    };
    const minRevision = await this.#source.revision(signal);
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
      const file = await this.#source
        .snapshot(show("received"), signal)
        .catch(rethrowTempFileError);
      try {
        const options = { isWanted: this.#isKeySelected, valueBytesMax: VALUE_BYTES_MAX };
        const database = await inSlices(readSnapshot(file, options), show("checked"));
        if (database.keys.revision >= minRevision) return await use(database);
      } finally {
        file.close();
      }
    }
    throw new UnsupportedError("the member lags behind its cluster: name another one in --from");
  }

  async #copyUsers(auth: AuthData): Promise<void> {
    const { prefix, account } = this.#options;
    const changed = await this.#users.copy(auth);
    if (changed > 0) this.#warn(`users and roles copied: ${changed}`);
    this.#auth = auth;
    // Enables authentication early to protect the keys. Without a password, `finish` enables it.
    if (prefix !== "" || !auth.isEnabled || account === null) return;
    if ((await this.#target.users.status()).enabled) return;
    this.#target.signInAs(account);
    await this.#target.users.enable();
    this.#warn("enabled authentication, as in etcd");
  }

  /**
   * Watches do not report user changes, so this takes another snapshot if users may have changed.
   */
  async #updateUsers(): Promise<void> {
    const revision = await this.#source.call(async (transport, options) => {
      try {
        return Number((await createClient(Auth, transport).authStatus({}, options)).authRevision);
      } catch (error) {
        if (ConnectError.from(error).code === Code.Unimplemented) return null;
        throw error;
      }
    });
    // etcd 3.4 does not report its auth revision.
    const mayDiffer = this.#options.follows && (this.#auth?.users.length ?? 0) > 0;
    if (revision === null ? !mayDiffer : Math.max(1, revision) === this.#auth?.revision) return;
    await this.#withSnapshot(NEVER_ABORTED, ({ auth }) => this.#copyUsers(auth));
  }

  /** Copies changes until revision `last` is applied. Rejects with the signal's reason on abort. */
  async #follow(last: number, signal: AbortSignal): Promise<void> {
    const failure = new LinkedController(signal);
    const take = async ({ events }: WatchResponse) => {
      await this.#enqueue(events.map(changeOf));
      // Not awaited, so that further changes are batched while this request is in flight.
      this.#batches.flush().catch((error: unknown) => failure.abort(error));
      return this.#revision >= last;
    };
    while (this.#revision < last) {
      try {
        await this.#source.watch(() => this.#revision + 1, take, failure.signal);
      } catch (error) {
        if (!(error instanceof CompactedError)) throw error;
        this.#warn(`etcd has compacted revision ${this.#revision + 1}: copying a new snapshot`);
        await this.#copy(signal);
      }
    }
    await this.#batches.flush();
  }

  /** Queues changes for the target. They must consist of complete revisions. */
  async #enqueue(changes: readonly KeyRecord[]): Promise<void> {
    const wanted = changes.filter(({ key }) => this.#isKeySelected(key));
    const obstacles = new LimitViolations();
    for (const change of wanted) checkSize(change, VALUE_BYTES_MAX, obstacles);
    obstacles.check();
    for (const { lease } of wanted) await this.#leases.hold(lease);
    for (const change of wanted) await this.#batches.add(change);
    await this.#batches.endRevision();
    for (const { key, value } of wanted) {
      if (value === null) this.#copiedKeys.delete(key);
      else this.#copiedKeys.add(key);
    }
    this.#revision = changes.at(-1)?.modRevision ?? this.#revision;
  }

  async #compare(): Promise<Comparison> {
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
      await this.#follow(await this.#source.revision(), NEVER_ABORTED);
      try {
        return await compare(this.#sides, this.#options.prefix, this.#revision);
      } catch (error) {
        if (!(error instanceof CompactedError)) throw error;
      }
    }
    throw new UnsupportedError(
      "it compacts too often for a comparison: stop its clients, and import again",
    );
  }

  async #raiseRevisionTo(revision: number): Promise<void> {
    await this.#batches.flush();
    await this.#target.import({ revisions: [{ revision }] });
  }

  /** Renews the held leases. Failures are ignored, as the next renewal comes before they expire. */
  #renewLeases(): void {
    const ignore = (error: unknown) => {
      if (!(error instanceof QuorateError || error instanceof CommandError)) throw error;
    };
    this.#renewing ??= this.#leases
      .renew()
      .catch(ignore)
      .finally(() => (this.#renewing = null));
    // Until the first copy is complete, etcd's lease list is newer than the target's keys.
    if (this.#revision === 0 || this.#isUpdating) return;
    this.#isUpdating = true;
    void this.#leases
      .update({ imported: this.#revision, takesAll: this.#options.prefix === "" })
      .catch(ignore)
      .finally(() => (this.#isUpdating = false));
  }

  async #stopRenewing(): Promise<void> {
    clearInterval(this.#timer);
    await this.#renewing;
  }
}

function changeOf({ type, kv }: Event): KeyRecord {
  if (kv === undefined) throw new MalformedError("an event has no key");
  return {
    key: keyFromBytes(kv.key),
    value: type === Event_EventType.DELETE ? null : kv.value,
    version: Number(kv.version),
    createRevision: Number(kv.createRevision),
    modRevision: Number(kv.modRevision),
    lease: uint64Of(BigInt.asUintN(64, kv.lease)),
  };
}

function rethrowTempFileError(error: unknown): never {
  if (!(error instanceof Error) || !("syscall" in error)) throw error;
  const text = `cannot store etcd's snapshot: ${error.message}; set TMPDIR to a folder with room`;
  throw new CommandError(text, EXIT.failed);
}
