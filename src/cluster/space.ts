/** Warns the operator when the cluster runs out of space. */
import type { KvStore } from "../kv/store.ts";
import type { Clock } from "../lib/clock.ts";

export type Usage = Pick<KvStore, "usedBytes" | "quota">;

/** The warning begins when this share of the quota is used. */
const WARNING_SHARE = 0.8;
/**
 * Where history is kept, operators follow the steps for etcd: compact, then disarm. Scripts expect
 * the alarm at that last step, so it stays for this long after a refused write.
 */
const LINGER_MS = 60_000;

/**
 * The alarm of etcd's API. An operator may disarm it while there is no more space: then it is off
 * until this node refuses a write.
 */
export class SpaceAlarm {
  readonly #usage: Usage;
  readonly #clock: Pick<Clock, "now">;
  #isDisarmed = false;
  #lingersUntil = Number.NEGATIVE_INFINITY;

  constructor(usage: Usage, clock: Pick<Clock, "now">) {
    this.#usage = usage;
    this.#clock = clock;
  }

  get isOn(): boolean {
    if (this.#isDisarmed) return false;
    return shortage(this.#usage) !== null || this.#clock.now() < this.#lingersUntil;
  }

  disarm(): void {
    this.#isDisarmed = true;
  }

  /** Must be called when a write was refused for lack of space. */
  rearm(): void {
    this.#isDisarmed = false;
    if (this.#usage.quota.keepsHistory) this.#lingersUntil = this.#clock.now() + LINGER_MS;
  }
}

/** Whether nearly all of the quota for keys and leases is used. */
export function isQuotaShort({ usedBytes, quota }: Usage): boolean {
  return usedBytes >= quota.bytes * WARNING_SHARE;
}

/** Says in one line what is short and what to do; null: there is enough space. */
export function shortage(usage: Usage): string | null {
  const { usedBytes, quota } = usage;
  const remedy = quota.keepsHistory ? "delete keys and compact the history" : "delete keys";
  if (quota.isDiskLow) {
    return (
      `the disk of a member is nearly full, and writes that need more are refused: ${remedy}, ` +
      "or free space on that disk (quorate top names its node)"
    );
  }
  if (!isQuotaShort(usage)) return null;
  const percent = Math.floor((100 * usedBytes) / quota.bytes);
  return (
    `${percent} % of the quota of ${quota.bytes} bytes is used, and writes that need more than ` +
    `the rest are refused: ${remedy}, or raise --quota-bytes and the memory or disk of the ` +
    "members with this quota (quorate top names them)"
  );
}
