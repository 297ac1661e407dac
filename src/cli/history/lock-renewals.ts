/**
 * Recognizes the renewals of locks among past changes, for the console and `quorate history`. A
 * renewal is a put that leaves the value of a leased lock key unchanged. Keys are byte strings.
 */
import { isLockKey } from "../../client/undo.ts";

/** A key in the JSON of etcd's gateway. Bytes are base64, and empty fields are omitted. */
interface GatewayKey {
  readonly key: string;
  readonly value?: string;
  readonly mod_revision: string;
  readonly lease?: string;
}

interface GatewayEvent {
  readonly kv: GatewayKey;
  readonly prev_kv?: GatewayKey;
}

interface WatchMessage {
  readonly canceled?: boolean;
  readonly compact_revision?: string;
  /** The events of whole revisions. */
  readonly events?: readonly GatewayEvent[];
}

export interface RenewalFinderDeps {
  /** Opens a watch of etcd's gateway with this create request. */
  readonly watch: (
    create: Readonly<Record<string, unknown>>,
    signal: AbortSignal,
  ) => AsyncIterator<WatchMessage, void>;
  /** The longest wait for one message. */
  readonly timeoutMs: number;
  /** After this many watches in a row have failed, no further put counts as a renewal. */
  readonly attempts: number;
}

interface OpenWatch {
  readonly messages: AsyncIterator<WatchMessage, void>;
  readonly controller: AbortController;
}

/** The prefix of the keys of Quorate's own locks and elections. */
export const LOCKS_PREFIX = "locks/";

const PUTS_OF_LOCKS = {
  key: btoa(LOCKS_PREFIX),
  range_end: btoa("locks0"),
  filters: ["NODELETE"],
  prev_kv: true,
} as const;

/** Whether a view leaves out renewals. It does if it covers the locks' keys among others. */
export function hidesRenewals({ prefix }: { readonly prefix?: string | undefined }): boolean {
  return prefix !== undefined && prefix !== "locks" && "locks".startsWith(prefix);
}

/** Whether a put may be a renewal, given the version that it has written. */
export function mayBeRenewal(key: string, version: number): boolean {
  // Without a lease id, this excludes the locks of etcd, which are renewed without a put.
  return version > 1 && isLockKey(key, null);
}

/**
 * The events of `/v1/watch` have no leases, so this follows the same revisions with a second watch
 * through etcd's gateway. That watch covers only locks, needs no quorum, and opens on demand.
 */
export class RenewalFinder {
  readonly #deps: RenewalFinderDeps;
  #open: OpenWatch | null = null;
  /** The renewals in the last message, which ends at the revision `#readTo`. */
  #renewals: ReadonlySet<string> = new Set();
  #readTo = 0;
  #failures = 0;

  constructor(deps: RenewalFinderDeps) {
    this.#deps = deps;
  }

  /**
   * Call it in revision order, and only for puts that pass `mayBeRenewal`. Resolves to false if the
   * put cannot be checked, so that no change is hidden by mistake.
   */
  async isRenewal(key: string, revision: number): Promise<boolean> {
    while (this.#readTo < revision && this.#failures < this.#deps.attempts) {
      await this.#readMessage(revision);
    }
    return this.#renewals.has(idOf(btoa(key), revision));
  }

  close(): void {
    this.#open?.controller.abort();
    this.#open = null;
  }

  async #readMessage(revision: number): Promise<void> {
    const message = await this.#next(revision);
    if (message === null || message.canceled === true) {
      this.close();
      const oldest = Number(message?.compact_revision ?? 0);
      // After a compaction, the puts from the oldest revision on can still be checked.
      if (oldest > revision) this.#readTo = oldest - 1;
      else this.#failures += 1;
      return;
    }
    const { events = [] } = message;
    const last = events.at(-1);
    if (last === undefined) return;
    const renewals = events.filter(keepsLeasedValue);
    this.#renewals = new Set(renewals.map(({ kv }) => idOf(kv.key, Number(kv.mod_revision))));
    this.#readTo = Number(last.kv.mod_revision);
    this.#failures = 0;
  }

  /** Resolves to null if the watch has failed or ended. A new watch starts at `revision`. */
  async #next(revision: number): Promise<WatchMessage | null> {
    const { messages, controller } = (this.#open ??= this.#watchFrom(revision));
    const timer = setTimeout(() => controller.abort(), this.#deps.timeoutMs);
    try {
      return (await messages.next()).value ?? null;
    } catch {
      return null; // For example, a proxy may not forward the gateway's paths.
    } finally {
      clearTimeout(timer);
    }
  }

  #watchFrom(revision: number): OpenWatch {
    const controller = new AbortController();
    const create = { ...PUTS_OF_LOCKS, start_revision: revision };
    return { messages: this.#deps.watch(create, controller.signal), controller };
  }
}

function keepsLeasedValue({ kv, prev_kv: previous }: GatewayEvent): boolean {
  return kv.lease !== undefined && previous?.lease !== undefined && kv.value === previous.value;
}

function idOf(encodedKey: string, revision: number): string {
  return `${revision} ${encodedKey}`;
}
