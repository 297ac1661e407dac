/** Reads from the members' reports how long the history must be kept. */
import type { SharedSettings } from "../../net/peer/wire/report-codec.ts";

/** Lets a watcher that was disconnected for a few minutes resume without missing events. */
export const HISTORY_SECONDS_DEFAULT = 300;

export interface HistoryPeriod {
  readonly ageMs: number;
  readonly keepsSmallHistory: boolean;
}

/** The period that covers the finite retention of each member. */
export function longestHistory(members: readonly SharedSettings[]): HistoryPeriod {
  const values = members.flatMap(({ retention }) => retention["--history-seconds"] ?? []);
  const seconds = values.map((text) => (text === "unset" ? HISTORY_SECONDS_DEFAULT : Number(text)));
  return {
    ageMs: 1_000 * Math.max(0, ...seconds.filter(Number.isFinite)),
    keepsSmallHistory: values.includes("unset"),
  };
}
