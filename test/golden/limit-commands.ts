/**
 * Generated logs for limits that a small data directory cannot reach, or that a node checks before
 * it proposes a command. The results of each release on these logs are recorded.
 */
import { type Command, encodeCommand } from "../../src/core/kv/commands/command.ts";
import { EXISTS } from "../../src/core/kv/commands/compare.ts";
import type { Operation, Txn } from "../../src/core/kv/commands/operation.ts";
import type { KvStore } from "../../src/core/kv/store.ts";
import { key, put } from "../core/kv/fixtures.ts";

/** Yields commands, and numbers that set the cluster time. */
type Log = () => Generator<Command | number>;

const txn = (...success: readonly Operation[]): Txn & { readonly type: "txn" } => {
  return { type: "txn", compares: [], success, failure: [] };
};
const once = (name: string): Command => ({ type: "once", key: name, command: { type: "clock" } });

/** These can be written in format 1. */
export const COMMON_LOGS: Readonly<Record<string, Log>> = {
  *"the largest commands"() {
    yield put("k", "v");
    yield put("k", "w", ...Array.from({ length: 16 }, () => EXISTS));
    let nested = txn({ type: "increment", key: key("n"), by: 1, initial: 0 });
    for (let depth = 0; depth < 8; depth++) nested = txn(nested);
    yield nested;
    yield { type: "renew", ids: Array.from({ length: 10_000 }, (_, at) => at + 1) };
  },
  *"a response at the end of its lifetime"() {
    for (const time of [0, 600_000, 600_001]) yield* [time, once("k")];
  },
  *"range deletes of 4,096 and 4,097 keys with a TTL"() {
    const lease = { kind: "oldTtl", ttlMs: 1_000 } as const;
    const rest = { value: new Uint8Array(), conditions: [], returnPrevious: false, lease };
    for (const count of [4_096, 4_097]) {
      for (let at = 0; at < count; at++) yield { type: "put", key: key(`k${at}`), ...rest };
      yield txn({ type: "delete", key: key("k"), end: null, returnPrevious: false });
      yield { type: "grant", id: 0, ttlMs: 1_000 };
    }
  },
  *"200,000 responses"() {
    for (let at = 0; at < 200_010; at++) yield once(`${at}`);
    for (const time of [60_000, 60_001]) {
      yield* [time, once(`at-${time}`)];
      for (let at = 20; at >= 0; at--) yield once(`${at}`);
    }
  },
  *"256 MiB of responses"() {
    for (let at = 0; at < 700_000; at++) yield once(`${at}`.padStart(128, "k"));
    yield* [60_001, once("later")];
  },
};

const QUOTA = { type: "quota", bytes: 2_000, isDiskLow: false } as const;

/** These need format 2, which is raised before each. */
export const FORMAT_2_LOGS: Readonly<Record<string, Log>> = {
  *"the largest value"() {
    yield put("k", "x".repeat(8 * 1024 * 1024));
  },
  *"a bump"() {
    yield { type: "bump", revision: 2 };
  },
  *"reads 100,000 revisions back"() {
    for (let at = 0; at < 1_001; at++) yield put("k", "");
    const get = { type: "get", key: key("k"), limit: 0, keysOnly: false, countOnly: true } as const;
    const gets = Array.from({ length: 100 }, () => ({ ...get, revision: 2 }));
    yield* [txn(...gets), txn(...gets, { ...get, revision: 1_001 })];
  },
  *"a full quota"() {
    yield QUOTA;
    // Four leases leave 400 bytes.
    for (let at = 0; at < 4; at++) yield { type: "grant", id: 0, ttlMs: 1_000 };
    for (const length of [256, 255]) {
      yield txn({ type: "increment", key: key("n".repeat(length)), by: 1, initial: 0 });
    }
    yield { type: "grant", id: 0, ttlMs: 1_000 };
  },
  *"renewals in a full cluster that keeps its history"() {
    const rest = {
      conditions: [],
      returnPrevious: false,
      lease: { kind: "ttl", ttlMs: 1 },
    } as const;
    for (const size of [4_096, 4_097]) {
      const renewal = {
        type: "put",
        key: key(`k${size}`),
        value: new Uint8Array(size),
        ...rest,
      } as const;
      yield* [{ ...QUOTA, bytes: 1e9 }, renewal, { ...QUOTA, bytes: 20_000, keepsHistory: true }];
      for (let at = 0; at < 30; at++) yield renewal;
    }
  },
  *"users, roles and tokens"() {
    const range = (at: number) => ({ key: key(`${at}`), right: "read" }) as const;
    const token = { type: "addToken", purpose: "test", ttlMs: 1_000 } as const;
    for (let at = 0; at <= 10_000; at++) {
      yield { type: "auth", change: { type: "addUser", user: `${at}`, passwordHash: null } };
      yield { type: "auth", change: { type: "addRole", role: `${at}` } };
    }
    for (let at = 0; at <= 1_000; at++) {
      yield { type: "auth", change: { type: "grantRole", user: "0", role: `${at}` } };
      yield { type: "auth", change: { type: "grantPermission", role: "0", permission: range(at) } };
    }
    for (let at = 0; at < 10_012; at++) {
      const [user, hash] = [`${Math.floor(at / 1_001)}`, `${at}`.padStart(32)];
      yield { type: "auth", change: { ...token, user, hash } };
    }
  },
};

/** The result of applying a log. The digest covers every command and its result. */
export interface Outcome {
  readonly digest: string;
  readonly revision: number;
  readonly compactRevision: number;
  /** The number of rejected commands, by error code. */
  readonly refused: Readonly<Record<string, number>>;
}

/** Applies a log to a new store, in a cluster of this format. */
export function outcomeOf(store: KvStore, log: Log, format: number): Outcome {
  const refused: Record<string, number> = {};
  let time = 0;
  if (format > 1) store.apply(encodeCommand({ type: "format", format }), time);
  for (const step of log()) {
    if (typeof step === "number") time = step;
    else {
      const result = store.apply(encodeCommand(step), time);
      if (!result.ok) refused[result.code] = (refused[result.code] ?? 0) + 1;
    }
  }
  const { digest, revision, compactRevision } = store;
  return { digest, revision, compactRevision, refused };
}

export function logsOf(format: number): Readonly<Record<string, Log>> {
  return format > 1 ? { ...COMMON_LOGS, ...FORMAT_2_LOGS } : COMMON_LOGS;
}
