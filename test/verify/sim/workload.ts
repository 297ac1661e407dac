/** Generates the client workload: single-key requests, and requests that use the whole API. */
import type { Prng } from "../../support/prng.ts";
import type {
  Compare,
  Operation,
  RangeOperation,
  StepResult,
  TxnOperation,
  TxnStep,
} from "../checker/history.ts";

/** A request, as the history records it. */
export type ClientRequest =
  | Pick<Operation, "key" | "op" | "in">
  | Pick<TxnOperation, "op" | "in">
  | Pick<RangeOperation, "op" | "in">;

/** A group of keys that are used together, and their last observed state. */
export interface KeyGroup {
  readonly names: readonly string[];
  /** A numeric key that is only incremented. Null if the workload has only single-key requests. */
  readonly counter: string | null;
  /** The common prefix of the keys. */
  readonly prefix: string;
  /** The latest observed state of each key. */
  readonly told: Map<string, StepResult>;
  operations: number;
  unknown: number;
}

const TTLS_MS = [300, 1_000, 3_000];

/** Generates random requests. Every written value is unique. */
export class Workload {
  private readonly random: Prng;
  private values = 0;
  private leases = 0;

  constructor(random: Prng) {
    this.random = random;
  }

  /** A get, a put or a delete of one key. */
  plain(keys: KeyGroup): ClientRequest {
    const { random } = this;
    const { names } = keys;
    const key = names.length === 1 ? (names[0] ?? "") : random.pick(names);
    const version = keys.told.get(key)?.version ?? 0;
    const dice = random.below(100);
    if (dice < 45) return { op: "get", key, in: {} };
    const condition = random.chance(40) ? { ifVersion: version } : {};
    if (dice < 92) return { op: "put", key, in: { value: this.value(), ...condition } };
    return { op: "delete", key, in: random.chance(30) ? condition : {} };
  }

  /** A range, increment, TTL put or transaction. `newest` is the highest observed revision. */
  other(keys: KeyGroup, newest: number): ClientRequest {
    const { random } = this;
    const { prefix, counter } = keys;
    const dice = random.below(100);
    if (dice < 30) return this.range(keys, newest);
    if (dice < 42 && counter !== null) {
      return { op: "increment", key: counter, in: { by: random.between(1, 9) } };
    }
    if (dice < 55) {
      this.leases += 1;
      const lease = `ttl-${random.pick(TTLS_MS)}-${this.leases}`;
      return { op: "put", key: random.pick(keys.names), in: { value: this.value(), lease } };
    }
    if (dice < 62) {
      const success = [{ op: "deletePrefix", prefix } as const];
      return { op: "txn", in: { compare: [], success, failure: [] } };
    }
    return this.txn(keys);
  }

  private range({ prefix, names, counter }: KeyGroup, newest: number): ClientRequest {
    const { random } = this;
    // Usually read the current revision, and sometimes an older one that may be compacted.
    const at = random.chance(25) ? { at: Math.max(1, newest - random.below(30)) } : {};
    const dice = random.below(10);
    if (dice < 3) return { op: "range", in: { keys: [...names, counter ?? prefix], ...at } };
    if (dice < 5) return { op: "range", in: { prefix, limit: 0, ...at } };
    if (dice < 7) return { op: "range", in: { prefix, limit: random.between(1, 2), ...at } };
    return { op: "range", in: { prefix, ...at } };
  }

  /** Some of the transactions are read-only. */
  private txn(keys: KeyGroup): ClientRequest {
    const { random } = this;
    const { names, counter } = keys;
    const compare = Array.from({ length: random.below(3) }, () => this.compare(keys));
    const gets = names.map((key) => ({ op: "get", key }) as const);
    if (random.chance(15)) return { op: "txn", in: { compare, success: gets, failure: [] } };
    const from = random.below(names.length);
    const changes = names.map((_, at): TxnStep => {
      const key = names[(from + at) % names.length] ?? "";
      return random.chance(20) ? { op: "delete", key } : { op: "put", key, value: this.value() };
    });
    const counted: TxnStep[] =
      counter !== null && random.chance(50)
        ? [{ op: "increment", key: counter, by: random.between(1, 9) }]
        : [];
    const [before, after] = [random.pick(gets), random.pick(gets)];
    const success = [before, ...changes, ...counted, after];
    const other = { op: "put", key: names[from] ?? "", value: this.value() } as const;
    const failure = random.chance(50) ? gets : [other];
    return { op: "txn", in: { compare, success, failure } };
  }

  /** A comparison that usually holds for the last observed state. */
  private compare({ names, told }: KeyGroup): Compare {
    const { random } = this;
    const key = random.pick(names);
    const { version = 0, revision = 0, value } = told.get(key) ?? {};
    const relation = random.pick(["=", "=", "=", "!=", "<", ">"] as const);
    const dice = random.below(3);
    if (dice === 0 && typeof value === "string")
      return { key, target: "value", relation, to: value };
    if (dice === 1)
      return { key, target: "modRevision", relation, to: version === 0 ? 0 : revision };
    return { key, target: "version", relation, to: version };
  }

  private value(): string {
    return `v${this.values++}${"x".repeat(this.random.below(100))}`;
  }
}

/** Parses the TTL from a generated lease name. */
export function ttlOf(lease: string): number {
  return Number(lease.split("-")[1]);
}
