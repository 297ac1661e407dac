/** Streams backups to clients, and saves snapshots on request. */
import { FIRST_KEY } from "../core/kv/mvcc/key.ts";
import type { FrozenStore } from "../core/kv/snapshot/writer.ts";
import type { KvResult, KvStore } from "../core/kv/store.ts";
import { FairShares } from "../lib/fair-shares.ts";
import type { FrozenState } from "../core/driver/interfaces.ts";
import type { RaftNode } from "../core/driver/node.ts";
import type { SavedSnapshot } from "../core/driver/snapshots.ts";
import type { SnapshotMeta } from "../core/raft/types.ts";
import type { Permissions } from "./auth/permissions.ts";
import type { UploadClaim } from "../net/peer/wire/report-codec.ts";
import type { Call, ReadCall } from "../net/request/call.ts";
import type { Clock } from "../lib/clock.ts";
import { ServiceError } from "../net/request/errors.ts";
import type { ReadBarrier, ReadGuarantee } from "./leader/read-barrier.ts";
import type { CompletedBackup } from "./reports/self-report.ts";
import type { Scheduler } from "../lib/scheduler.ts";
import { cancelled } from "../net/request/scope.ts";
import { nextSlice } from "../net/request/slices.ts";

export type { UploadClaim };

/**
 * The limit on concurrent backups, each of which pins old versions in memory. One client can use
 * two of the slots.
 */
export const BACKUPS_MAX = 3;

/** An immutable view of the whole state. */
export interface Backup extends ReadGuarantee {
  /** The revision of this state. */
  readonly revision: number;
  /** The number of commands that this state has applied. */
  readonly commands: number;
  /** The last log entry in the backup. It is absent if the backup is encoded in another format. */
  readonly position?: SnapshotMeta | undefined;
  /** The size of the versions replaced since the backup began, which only the backup keeps. */
  replacedBytes(): number;
  /** Encodes one piece in each slice. Rejects if the backup is released before its end. */
  pieces(): AsyncGenerator<Uint8Array, void>;
  release(): void;
}

/** Encodes the state in another file format. An empty chunk only yields to the scheduler. */
type Encode = (state: FrozenStore) => Iterator<Uint8Array>;

export interface LastBackup extends CompletedBackup {
  /** The folder or bucket. */
  readonly to: string;
}

/** What a node knows about the backups in its `--backup-to` location. */
export interface BackupHealth {
  /** The latest backup there, from any node; null if none is known. */
  readonly last: LastBackup | null;
  /** How far the newest state that can be restored is behind; null if there is none. */
  readonly restorableAgeMs: number | null;
  /**
   * Like `restorableAgeMs`, but grows while nothing can be restored. Null without an archive, for
   * up to one interval at the start, and while a restarted node catches up with its leader.
   */
  readonly lagMs: number | null;
  /** The lowest index from which this node can continue the archive; null if it never can. */
  readonly continuesFrom: number | null;
  /** The last entry that the archive is known to restore; null if that is unknown. */
  readonly archivedIndex: number | null;
  readonly uploadClaim: UploadClaim | null;
  flush(drained: Promise<void>, timeoutMs: number): Promise<void>;
}

export interface BackupDeps {
  readonly node: Pick<RaftNode<KvResult>, "freeze" | "saveSnapshot">;
  readonly store: KvStore;
  readonly readBarrier: Pick<ReadBarrier, "wait" | "refreshPermissions">;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly permissions: Permissions;
  readonly warn?: ((line: string) => void) | undefined;
}

export class Backups {
  readonly #deps: BackupDeps;
  readonly #shares = new FairShares(BACKUPS_MAX);
  /** Null if backups are not scheduled. */
  scheduled: BackupHealth | null = null;

  constructor(deps: BackupDeps) {
    this.#deps = deps;
  }

  /**
   * Starts a backup, which is released when the call's scope closes at the latest. Rejects with
   * OVERLOADED if this client or the node has too many backups, and with NOT_READY if nothing was
   * ever written. Without `encode`, the backup has the format of a snapshot file.
   */
  async begin(call: ReadCall, encode?: Encode): Promise<Backup> {
    const { client } = call;
    const { store, scheduler, readBarrier, permissions } = this.#deps;
    if (!this.#shares.hasRoom(client)) {
      const count = this.#shares.taken;
      const text = `this node already has ${count} backups in progress: wait, or use another node`;
      throw new ServiceError("OVERLOADED", text);
    }
    this.#shares.take(client);
    try {
      const isCurrent =
        call.consistency !== "stale" || (await readBarrier.refreshPermissions(call));
      const how = await readBarrier.wait(call);
      // Finish the store's deferred work in slices; `freeze` would do it all at once.
      while (!store.settle()) await nextSlice(scheduler, "a backup");
      return await permissions.operate(call, ["back up"], async () => {
        permissions.authorize(call, { key: FIRST_KEY, end: null, right: "read" });
        const backup = this.#freeze(client, how, encode);
        if (!isCurrent) this.#deps.warn?.(unconfirmedMessage(backup));
        call.scope?.retain(() => backup.replacedBytes());
        call.scope?.onClose(() => backup.release());
        return backup;
      });
    } catch (error) {
      this.#shares.release(client);
      throw error;
    }
  }

  /** Resolves when this node has a durable snapshot with everything that is applied now. */
  async save(call: Call): Promise<SavedSnapshot> {
    await this.#deps.readBarrier.refreshPermissions(call);
    return this.#deps.permissions.operate(call, ["save a snapshot"], () => this.#save(call));
  }

  #save({ deadline }: Call): Promise<SavedSnapshot> {
    const { node, clock } = this.#deps;
    return new Promise((resolve, reject) => {
      const stopTimer = clock.after(deadline - clock.now(), () => {
        const text = "the snapshot is still being written: repeat the request to wait for it";
        reject(new ServiceError("READ_TIMEOUT", text));
      });
      node.saveSnapshot((saved) => {
        stopTimer();
        resolve(saved);
      });
    });
  }

  #freeze(client: string, how: ReadGuarantee, encode: Encode | undefined): Backup {
    const { node, store, scheduler } = this.#deps;
    const frozen = encode === undefined ? node.freeze() : encodedBy(encode, store.freeze());
    if (frozen === null)
      throw new ServiceError("NOT_READY", "this node has nothing yet to back up");
    const { replacedBytes, historyBytes } = store;
    // The versions by which the history has grown would be in memory without the backup too.
    const keptBytes = (): number =>
      store.replacedBytes - replacedBytes - Math.max(0, store.historyBytes - historyBytes);
    let isOpen = true;
    return {
      ...how,
      replacedBytes: () => (isOpen ? keptBytes() : 0),
      revision: store.revision,
      commands: store.commands,
      position: frozen.meta,
      async *pieces() {
        const chunks = frozen.chunks();
        for (;;) {
          await nextSlice(scheduler, "a backup");
          if (!isOpen) throw cancelled();
          const next = chunks.next();
          if (next.done === true) return;
          if (next.value.length > 0) yield next.value;
        }
      },
      release: () => {
        if (!isOpen) return;
        isOpen = false;
        this.#shares.release(client);
        frozen.release();
      },
    };
  }
}

function unconfirmedMessage({ revision }: Backup): string {
  return (
    `a backup at revision ${revision} may lack acknowledged writes, because no leader confirmed ` +
    "that this node is up to date"
  );
}

function encodedBy(encode: Encode, state: FrozenStore): FrozenState {
  return { chunks: () => encode(state), release: () => state.release() };
}
