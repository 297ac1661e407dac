/**
 * Checks the bank workload: every read sees a state that existed, transfers are atomic, and each
 * response reports the true outcome.
 */
import type { Change } from "../../core/watch/validate.ts";
import { realTimeViolations, type Interval } from "./workload.ts";

/** The bank's constant properties. */
export interface Bank {
  /** The prefix of the accounts' keys. */
  readonly prefix: string;
  readonly accounts: number;
  readonly total: number;
}

/** The value of an account. Values are unique, because each transfer has its own name. */
export interface Account {
  readonly balance: number;
  /** The name of the transfer that wrote this value. */
  readonly by: string;
}

/** One consistent read of all accounts. */
export interface BankRead extends Interval {
  readonly how: string;
  readonly revision: number;
  /** Whether the read asked for a specific revision, and so need not be current. */
  readonly isHistorical: boolean;
  /** The returned value of each key. */
  readonly values: ReadonlyMap<string, string>;
}

export interface Transfer extends Interval {
  readonly name: string;
  readonly outcome: "ok" | "refused" | "failed" | "unknown";
  /** The transfer's revision; null if it was not applied or its outcome is unknown. */
  readonly revision: number | null;
}

/** Describes every violation in the recorded reads and transfers. */
export function bankProblems(
  bank: Bank,
  observed: { readonly readings: readonly BankRead[]; readonly transfers: readonly Transfer[] },
  history: readonly Change[],
): readonly string[] {
  const changes = history.filter(({ key }) => key.startsWith(bank.prefix));
  const { readings, transfers } = observed;
  return [
    ...readings.flatMap((reading) => sumProblems(bank, reading)),
    ...staleReads(readings, transfers),
    ...stateProblems(readings, changes),
    ...partialTransfers(bank, changes),
    ...falseOutcomes(transfers, changes),
  ];
}

function sumProblems({ accounts, total }: Bank, { how, revision, values }: BankRead): string[] {
  const balances = [...values.values()].map((value) => accountIn(value).balance);
  const sum = balances.reduce((all, balance) => all + balance, 0);
  if (sum === total && balances.length === accounts) return [];
  return [`${how} at ${revision}: ${balances.length} accounts with ${sum} together`];
}

/** A read must see every revision that was returned before it started. */
export function staleReads(
  readings: readonly Omit<BankRead, "values">[],
  transfers: readonly Transfer[],
): string[] {
  const seen = readings
    .filter(({ isHistorical }) => !isHistorical)
    .map(({ how, revision, call, end }) => ({ name: how, revision, call, end }));
  const done = transfers.flatMap(({ name, revision, call, end }) =>
    revision === null ? [] : [{ name, revision, call, end }],
  );
  return realTimeViolations([...seen, ...done], ({ revision }) => revision).map(
    ([later, earlier]) =>
      `${later.name} at ${later.revision} began after ${earlier.name} at ${earlier.revision}`,
  );
}

/** Each read must equal the state at its revision. */
function stateProblems(readings: readonly BankRead[], changes: readonly Change[]): string[] {
  const state = new Map<string, string>();
  const problems: string[] = [];
  let at = 0;
  for (const { how, revision, values } of readings.toSorted((a, b) => a.revision - b.revision)) {
    for (let next = changes[at]; next !== undefined && next.revision <= revision; ) {
      if (next.now === null) state.delete(next.key);
      else state.set(next.key, next.now.value);
      at += 1;
      next = changes[at];
    }
    const isSame =
      values.size === state.size && [...values].every(([key, value]) => state.get(key) === value);
    if (!isSame) {
      problems.push(`${how} at ${revision} returned ${show(values)}, not ${show(state)}`);
    }
  }
  return problems;
}

/** The total must be intact after every revision, because a transfer is atomic. */
function partialTransfers({ accounts, total }: Bank, changes: readonly Change[]): string[] {
  const balances = new Map<string, number>();
  const problems: string[] = [];
  for (const [at, { revision, key, now }] of changes.entries()) {
    balances.set(key, now === null ? 0 : accountIn(now.value).balance);
    if (changes[at + 1]?.revision === revision) continue;
    const sum = [...balances.values()].reduce((all, balance) => all + balance, 0);
    if (sum === total && balances.size === accounts) continue;
    problems.push(`after ${revision} there were ${balances.size} accounts with ${sum} together`);
  }
  return problems;
}

/** Each transfer must be applied once, at most once, or never, according to its outcome. */
export function falseOutcomes(
  transfers: readonly Transfer[],
  changes: readonly Change[],
): string[] {
  const places = new Map<string, Set<number>>();
  for (const { now, revision } of changes) {
    if (now === null) continue;
    const { by } = accountIn(now.value);
    places.set(by, (places.get(by) ?? new Set()).add(revision));
  }
  return transfers.flatMap(({ name, outcome, revision }) => {
    const at = [...(places.get(name) ?? [])];
    const isTrue =
      outcome === "ok"
        ? at.length === 1 && at[0] === revision
        : at.length <= (outcome === "unknown" ? 1 : 0);
    return isTrue ? [] : [`${name} was ${outcome} at ${revision}, and done at ${at.join() || "-"}`];
  });
}

function accountIn(value: string): Account {
  return JSON.parse(value) as Account;
}

function show(values: ReadonlyMap<string, string>): string {
  return [...values].map(([key, value]) => `${key} ${value}`).join(", ");
}
