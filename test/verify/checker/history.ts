/** The types of a history: client operations with their times and responses. See README.md. */

/**
 * The fields of every operation. `call` and `return` are read from one monotonic clock, in any
 * unit, just before the request and just after the response. `return` is null if the outcome is
 * unknown, because the operation may then take effect at any later time.
 *
 * `ok`: applied, with the result in `out`. `refused`: a condition failed, and `out` has the key's
 * actual version. `failed`: never takes effect. `unknown`: a write that may take effect at any
 * time.
 */
interface OperationBase {
  readonly client: string;
  readonly call: number;
  readonly return: number | null;
  readonly outcome: "ok" | "refused" | "failed" | "unknown";
}

/** One operation of one client on one key. */
export interface Operation extends OperationBase {
  readonly key: string;
  readonly op: "get" | "put" | "delete" | "increment";
  readonly in: {
    /** The value of a put. */
    readonly value?: string | undefined;
    /** The key's version that the write requires; 0 means that the key must not exist. */
    readonly ifVersion?: number | undefined;
    /** The lease that a put attaches to the key, if any. */
    readonly lease?: string | undefined;
    /** The amount of an increment. An increment keeps the key's lease. */
    readonly by?: number | undefined;
  };
  readonly out?: KeyResult | undefined;
}

/** The response to a single-key operation. Revisions are optional. */
export interface KeyResult {
  /** The key's version after the operation; 0 if the key does not exist. */
  readonly version: number;
  /** The revision of the write or, for a read, of the key's last change. */
  readonly revision?: number | undefined;
  /** The store's revision at the time of a read. */
  readonly storeRevision?: number | undefined;
  /** The value that a get read or an increment produced; null if the key does not exist. */
  readonly value?: string | null | undefined;
  /** How many keys a delete has removed: 0 or 1. */
  readonly deleted?: number | undefined;
}

/** One step of a transaction. Each step sees the effects of the earlier ones. */
export type TxnStep =
  | { readonly op: "get" | "delete"; readonly key: string }
  | {
      readonly op: "put";
      readonly key: string;
      readonly value: string;
      readonly lease?: string | undefined;
    }
  | { readonly op: "increment"; readonly key: string; readonly by: number }
  | { readonly op: "deletePrefix"; readonly prefix: string };

/** For a missing key, all numbers are 0 and every value compare fails. */
export interface Compare {
  readonly key: string;
  readonly target: "version" | "createRevision" | "modRevision" | "value";
  readonly relation: "=" | "!=" | "<" | ">";
  /** A string if the target is `value`, otherwise a number. */
  readonly to: number | string;
}

/** Runs `success` if all compares hold, and `failure` otherwise, at a single revision. */
export interface TxnOperation extends OperationBase {
  readonly op: "txn";
  readonly in: {
    readonly compare: readonly Compare[];
    readonly success: readonly TxnStep[];
    readonly failure: readonly TxnStep[];
  };
  readonly out?:
    | {
        readonly succeeded: boolean;
        /** The store's revision after the transaction. */
        readonly revision?: number | undefined;
        /** One result for each executed step, in order. */
        readonly results: readonly StepResult[];
      }
    | undefined;
}

/** The result of a transaction step; see `KeyResult`. A delete sets only `deleted`. */
export interface StepResult {
  readonly version?: number | undefined;
  readonly revision?: number | undefined;
  readonly value?: string | null | undefined;
  readonly deleted?: number | undefined;
}

/** A key in a range response. */
export interface Item {
  readonly key: string;
  readonly version: number;
  readonly revision?: number | undefined;
  readonly value: string;
}

/** Reads several keys at one revision, selected by prefix or by name. */
export interface RangeOperation extends OperationBase {
  readonly op: "range";
  readonly in: {
    readonly prefix?: string | undefined;
    readonly keys?: readonly string[] | undefined;
    /** The maximum number of keys to return, in bytewise order. Default: unlimited. */
    readonly limit?: number | undefined;
    /** The revision to read at. Default: the latest. */
    readonly at?: number | undefined;
  };
  readonly out?:
    | {
        /** The keys that were found. */
        readonly items: readonly Item[];
        /** The number of matching keys, ignoring the limit. */
        readonly count?: number | undefined;
        readonly storeRevision?: number | undefined;
      }
    | undefined;
}

/**
 * The expiry of a lease, which deletes its keys. No client observes it, so its outcome is unknown,
 * and its call time is the earliest time at which the lease may expire.
 */
export interface ExpireOperation extends OperationBase {
  readonly op: "expire";
  readonly in: { readonly lease: string };
  readonly out?: undefined;
}

export type AnyOperation = Operation | TxnOperation | RangeOperation | ExpireOperation;

/** Encodes an operation as a JSON line, including the newline. */
export function toJsonLine(operation: AnyOperation): string {
  return `${JSON.stringify(operation)}\n`;
}
