/**
 * Blocks other writes to the target during an import, because each would consume a revision number
 * that an imported change needs. The lock expires if the import process dies.
 */
import { QuorateError } from "../../client/error.ts";
import type { Key } from "../../core/kv/mvcc/key.ts";
import { FIXED_RULES } from "../../core/kv/rules.ts";
import { gatewayPrefixRange } from "../gateway/etcd-gateway.ts";
import type { ImportTarget } from "./target.ts";

const RENEW_MS = FIXED_RULES.importLockMs / 4;
const ZERO = "\0" as Key;

export class WriteLock {
  readonly #target: ImportTarget;
  readonly #warn: (text: string) => void;
  /** The renewal timer. Undefined while the lock is not held. */
  #timer: NodeJS.Timeout | undefined;
  #renewing: Promise<unknown> | null = null;

  constructor(target: ImportTarget, warn: (text: string) => void) {
    this.#target = target;
    this.#warn = warn;
  }

  /** A cluster with keys outside the prefix serves other clients, and is not locked. */
  async acquire(prefix: string): Promise<void> {
    const risk = "other writes are not refused, and will shift the imported revisions";
    if (prefix !== "" && (await this.#hasKeysOutside(prefix))) {
      return this.#warn(`this cluster has keys outside the prefix: ${risk}`);
    }
    if (!(await this.#target.setLock(true))) {
      return this.#warn(`this cluster cannot take the import lock yet: ${risk}`);
    }
    this.#timer = setInterval(() => this.#renew(), RENEW_MS);
  }

  async release(): Promise<void> {
    if (this.#timer === undefined) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
    await this.#renewing;
    try {
      await this.#target.setLock(false);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      const seconds = FIXED_RULES.importLockMs / 1_000;
      this.#warn(`the cluster refuses writes for up to ${seconds} s more: ${error.message}`);
    }
  }

  /** Renews the lock. Failures are ignored, as the next renewal comes before it expires. */
  #renew(): void {
    this.#renewing ??= this.#target
      .setLock(true)
      .catch((error: unknown) => {
        if (!(error instanceof QuorateError)) throw error;
      })
      .finally(() => (this.#renewing = null));
  }

  async #hasKeysOutside(prefix: string): Promise<boolean> {
    const { key, range_end: end } = gatewayPrefixRange(prefix);
    const inside = await this.#target.count(atob(key) as Key, atob(end) as Key);
    return (await this.#target.count(ZERO, ZERO)) > inside;
  }
}
