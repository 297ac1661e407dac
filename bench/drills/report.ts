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

const roundPause = (ms: number): number => 100 * Math.round(ms / 100);

/** Combines rounds for the goals: the most failures and elections, and the median pause. */
function summaryOf(rounds: readonly Result[]): Omit<Result, "fault" | "client"> {
  return {
    failed: Math.max(...rounds.map(({ failed }) => failed)),
    pauseMs: roundPause(median(rounds.map(({ pauseMs }) => pauseMs))),
    isLockLost: rounds.some(({ isLockLost }) => isLockLost),
    elections: Math.max(...rounds.map(({ elections }) => elections)),
  };
}

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;

/** A single number if the rounds agree. */
function rangeText(values: readonly number[], decimals = 0): string {
  const least = Math.min(...values).toFixed(decimals);
  const most = Math.max(...values).toFixed(decimals);
  return least === most ? least : `${least} to ${most}`;
}

function cellOf(rounds: readonly Result[]): string {
  const failures = rounds.map(({ failed }) => failed);
  const pauses = rounds.map(({ pauseMs }) => roundPause(pauseMs) / 1_000);
  const lock = rounds.some(({ isLockLost }) => isLockLost) ? ", lock lost" : "";
  return `${rangeText(failures)} failed, ${rangeText(pauses, 1)} s pause${lock}`;
}

export function reportOf(results: readonly Result[]): { table: string; missed: string[] } {
  const clients = [...new Set(results.map(({ client }) => client))];
  const rows = [
    ["Fault", ...clients, "Elections, Quorate / etcd"],
    ["---", ...clients.map(() => "--:"), "--:"],
  ];
  const missed: string[] = [];
  for (const [fault, ofFault] of Map.groupBy(results, (result) => result.fault)) {
    const { name, isPlanned = false, slowsAll = false } = fault;
    const roundsOf = (client: string): Result[] => ofFault.filter((it) => it.client === client);
    const etcd = summaryOf(roundsOf(BASELINE));
    const goalMs = etcd.pauseMs;
    const { elections } = summaryOf(roundsOf(OWN_CLIENT));
    if (slowsAll && elections > 0) missed.push(`missed: ${name}: the leader did not stay`);
    const cells = clients.map((client) => {
      const { failed, pauseMs, isLockLost } = summaryOf(roundsOf(client));
      const miss = (what: string): number => missed.push(`missed: ${name}, ${client}: ${what}`);
      const mayFail = isPlanned ? client === BASELINE : client !== OWN_CLIENT;
      if (slowsAll) {
        const isWorse = client !== BASELINE && failed > 0 && failed >= etcd.failed;
        if (isWorse) miss(`${failed} failed, and ${etcd.failed} on etcd`);
      } else if (failed > 0 && !mayFail) miss(`${failed} failed`);
      if (isLockLost) miss("the lock was lost");
      if (pauseMs > goalMs) miss(`a pause of ${seconds(pauseMs)}, etcd's is ${seconds(goalMs)}`);
      return cellOf(roundsOf(client));
    });
    const electionRanges = [OWN_CLIENT, BASELINE].map((client) =>
      rangeText(roundsOf(client).map((round) => round.elections)),
    );
    rows.push([name, ...cells, electionRanges.join(" / ")]);
  }
  return { table: rows.map((cells) => `|${cells.join("|")}|`).join("\n"), missed };
}
