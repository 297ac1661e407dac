/** The sequential specification of a single key: put, increment and compare. */
import type { StepResult } from "./history.ts";

/** The state of a key. Version 0 means that the key does not exist. */
export interface KeyState {
  readonly value: string | null;
  readonly version: number;
  /** The key's modification and creation revisions; null if unknown. */
  readonly revision: number | null;
  readonly created: number | null;
  /** The attached lease. */
  readonly lease: string | null;
}

export const ABSENT: KeyState = {
  value: null,
  version: 0,
  revision: null,
  created: null,
  lease: null,
};

/** A compare without its key. */
export interface Comparison {
  readonly target: "version" | "createRevision" | "modRevision" | "value";
  readonly relation: "=" | "!=" | "<" | ">";
  readonly to: number | string;
}

/** A write's reported result and its revision. Either is null if unknown. */
export interface Change {
  readonly reported: StepResult | null;
  readonly revision: number | null;
}

/** Returns the state with any revision that the result adds, or null if the two conflict. */
export function reconcile(state: KeyState, reported: StepResult): KeyState | null {
  if (reported.version !== undefined && reported.version !== state.version) return null;
  if (reported.value !== undefined && reported.value !== state.value) return null;
  if (state.version === 0 || reported.revision === undefined) return state;
  if (state.revision === null) return { ...state, revision: reported.revision };
  return state.revision === reported.revision ? state : null;
}

/** Returns the state after a put, or null if it conflicts with the reported result. */
export function afterPut(
  state: KeyState,
  { value, lease }: Pick<KeyState, "value" | "lease">,
  { reported, revision }: Change,
): KeyState | null {
  const version = state.version + 1;
  if (reported?.version !== undefined && reported.version !== version) return null;
  if (revision !== null && state.revision !== null && revision < state.revision) return null;
  const created = version === 1 ? revision : state.created;
  return { value, version, revision, created, lease };
}

/** Returns null if the key does not hold an integer, or the sum conflicts with the result. */
export function afterIncrement(state: KeyState, by: number, change: Change): KeyState | null {
  const text = state.version === 0 ? "0" : (state.value ?? "");
  if (!/^(0|-?[1-9]\d*)$/.test(text)) return null;
  const value = String(Number(text) + by);
  const { reported } = change;
  if (reported?.value !== undefined && reported.value !== value) return null;
  return afterPut(state, { value, lease: state.lease }, change);
}

/** Evaluates a compare. Returns null if that needs an unknown revision. */
export function holds(state: KeyState, { target, relation, to }: Comparison): boolean | null {
  if (target === "value") return state.version > 0 && relates(state.value ?? "", relation, to);
  if (target === "version") return relates(state.version, relation, to);
  const revision = target === "modRevision" ? state.revision : state.created;
  if (state.version === 0) return relates(0, relation, to);
  return revision === null ? null : relates(revision, relation, to);
}

function relates(a: number | string, relation: Comparison["relation"], b: number | string) {
  switch (relation) {
    case "=":
      return a === b;
    case "!=":
      return a !== b;
    case "<":
      return a < b;
    case ">":
      return a > b;
  }
}

/** A string that is equal for equivalent states. */
export function identity({ value, version, revision, created, lease }: KeyState): string {
  return `${version} ${revision} ${created} ${lease} ${value?.length} ${value}`;
}
