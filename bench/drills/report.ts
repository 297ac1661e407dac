/** Turns the outcomes of requests into the table of docs/BENCHMARKS.md, and checks the goals. */
import { median } from "../median.ts";

export const OWN_CLIENT = "Quorate's client";
export const ETCD_CLIENT = "etcd's client";
export const BASELINE = "etcd's client on etcd";

export interface Outcome {
  /** `lock` is the final check that the client still holds its lock. */
  readonly kind: "read" | "write" | "lock";
  /** When the request ended, by `Date.now()`. */
  readonly at: number;
  readonly error: string | null;
}

export interface Figures {
  readonly failed: number;
  /** The longest time without a successful read, or without a successful write. */
  readonly pauseMs: number;
  readonly isLockLost: boolean;
}

/** What one client saw of one fault, in one round. */
export interface Result extends Figures {
  readonly fault: {
    readonly name: string;
    readonly isPlanned?: boolean;
    readonly slowsAll?: boolean;
  };
  readonly client: string;
  /** The number of new terms in the client's cluster. With none, the leader has stayed. */
  readonly elections: number;
}

/** Pauses count between the times `from` and `to`. Failures count at any time. */
export function figuresOf(outcomes: readonly Outcome[], from: number, to: number): Figures {
  const successes = outcomes.filter(({ at, error }) => error === null && at > from && at < to);
  const pauses = ["read", "write"].flatMap((kind) => {
    const times = successes.filter((each) => each.kind === kind).map(({ at }) => at);
    const ends = [...times.toSorted((a, b) => a - b), to];
    return ends.map((end, index) => end - (ends[index - 1] ?? from));
  });
  const failures = outcomes.filter(({ error }) => error !== null);
  return {
    failed: failures.filter(({ kind }) => kind !== "lock").length,
    pauseMs: Math.max(...pauses),
    isLockLost: failures.some(({ kind }) => kind === "lock"),
  };
}

/** Combines rounds: the most failures and elections, and the median pause to 0.1 s. */
function summaryOf(results: readonly Result[], client: string): Omit<Result, "fault" | "client"> {
  const rounds = results.filter((result) => result.client === client);
  return {
    failed: Math.max(...rounds.map(({ failed }) => failed)),
    pauseMs: 100 * Math.round(median(rounds.map(({ pauseMs }) => pauseMs)) / 100),
    isLockLost: rounds.some(({ isLockLost }) => isLockLost),
    elections: Math.max(...rounds.map(({ elections }) => elections)),
  };
}

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;

export function reportOf(results: readonly Result[]): { table: string; missed: string[] } {
  const clients = [...new Set(results.map(({ client }) => client))];
  const rows = [
    ["Fault", ...clients, "Elections, Quorate / etcd"],
    ["---", ...clients.map(() => "--:"), "--:"],
  ];
  const missed: string[] = [];
  for (const [fault, ofFault] of Map.groupBy(results, (result) => result.fault)) {
    const { name, isPlanned = false, slowsAll = false } = fault;
    const etcd = summaryOf(ofFault, BASELINE);
    const goalMs = etcd.pauseMs;
    const { elections } = summaryOf(ofFault, OWN_CLIENT);
    if (slowsAll && elections > 0) missed.push(`missed: ${name}: the leader did not stay`);
    const cells = clients.map((client) => {
      const { failed, pauseMs, isLockLost } = summaryOf(ofFault, client);
      const miss = (what: string): number => missed.push(`missed: ${name}, ${client}: ${what}`);
      const mayFail = isPlanned ? client === BASELINE : client !== OWN_CLIENT;
      if (slowsAll) {
        const isWorse = client !== BASELINE && failed > 0 && failed >= etcd.failed;
        if (isWorse) miss(`${failed} failed, and ${etcd.failed} on etcd`);
      } else if (failed > 0 && !mayFail) miss(`${failed} failed`);
      if (isLockLost) miss("the lock was lost");
      if (pauseMs > goalMs) miss(`a pause of ${seconds(pauseMs)}, etcd's is ${seconds(goalMs)}`);
      return `${failed} / ${seconds(pauseMs)}${isLockLost ? ", lock lost" : ""}`;
    });
    rows.push([name, ...cells, `${elections} / ${etcd.elections}`]);
  }
  return { table: rows.map((cells) => `|${cells.join("|")}|`).join("\n"), missed };
}
