/**
 * Tracks the states that a key can be in, given the responses so far. Usually there is only one. A
 * gap in the revisions adds more, because each write of unknown outcome may have been applied once.
 */
import type { StepResult } from "./history.ts";
import { ABSENT, reconcile, holds, identity, type KeyState } from "./model.ts";
import { afterStep } from "./store.ts";
import type { ComparisonAt, Step, Task } from "./task.ts";

/** A state, and the writes of unknown outcome that lead to it. */
interface Possibility {
  readonly state: KeyState;
  readonly used: readonly Task[];
}

/** Beyond this many states, tracking stops and any state is accepted. */
const POSSIBILITIES_MAX = 32;
const NO_RESULT = { reported: null, revision: null };

/** The possible states of one key. */
export class PossibleKey {
  /** Null means that any state is possible. */
  private all: readonly Possibility[] | null = [{ state: ABSENT, used: [] }];

  /** Whether the key possibly exists, and whether it certainly does. */
  get presence(): { readonly possible: boolean; readonly certain: boolean } {
    if (this.all === null) return { possible: true, certain: false };
    const present = this.all.filter(({ state }) => state.version > 0).length;
    return { possible: present > 0, certain: present === this.all.length };
  }

  /** Whether exactly one state is possible. */
  get isCertain(): boolean {
    return this.all?.length === 1;
  }

  /** One of the possible states, or null if any state is possible. */
  get example(): KeyState | null {
    return this.all?.[0]?.state ?? null;
  }

  /** Adds the states that result from applying up to `count` of these writes. */
  allowWrites(writes: readonly UnseenWrite[], count: number): void {
    let newest = this.all ?? [];
    for (let n = 0; n < count && newest.length > 0; n++) {
      const before = this.all ?? [];
      const more = this.afterOneOf(writes, newest);
      const all = distinct([...before, ...more]);
      if (all.length > POSSIBILITIES_MAX) {
        this.all = null;
        return;
      }
      this.all = all;
      newest = all.slice(before.length);
    }
  }

  /** Returns the states after one more write. Stops as soon as they exceed the limit. */
  private afterOneOf(
    writes: readonly UnseenWrite[],
    before: readonly Possibility[],
  ): Possibility[] {
    const after: Possibility[] = [];
    for (const { state, used } of before) {
      for (const write of writes) {
        if (used.includes(write.task)) continue;
        for (const next of effectsOf(write, state)) {
          after.push({ state: next, used: [...used, write.task] });
        }
        if (after.length > POSSIBILITIES_MAX) return after;
      }
    }
    return after;
  }

  /** Whether every possible state matches the result, including its revision. */
  isCertainly(reported: StepResult): boolean {
    if (this.all === null) return false;
    return this.all.every(({ state }) => {
      const { version, revision } = state;
      const isKnown = version === 0 || (revision !== null && revision === reported.revision);
      return isKnown && reconcile(state, reported) === state;
    });
  }

  /** Whether `learn` accepts at least one possible state. */
  may(learn: (state: KeyState) => KeyState | null): boolean {
    return this.all === null || this.all.some(({ state }) => learn(state) !== null);
  }

  /**
   * Maps each state through `learn`, and drops those for which it returns null. If no state would
   * remain, changes nothing and returns false.
   */
  narrow(learn: (state: KeyState) => KeyState | null): boolean {
    if (this.all === null) return true;
    const left = this.all.flatMap(({ state, used }) => {
      const after = learn(state);
      return after === null ? [] : [{ state: after, used }];
    });
    if (left.length > 0) this.all = distinct(left);
    return left.length > 0;
  }

  /** If any state is possible, adopts the reported result as the only state. */
  adopt({ value, version, revision }: StepResult, lease: string | null): void {
    if (this.all !== null || version === undefined || value === undefined) return;
    const state = { value, version, revision: revision ?? null, created: null, lease };
    this.setState(version === 0 ? ABSENT : state);
  }

  /** Replaces all possible states with this one. */
  setState(state: KeyState): void {
    this.all = [{ state, used: [] }];
  }
}

/** Removes duplicates, and keeps the first of each. */
function distinct(all: readonly Possibility[]): Possibility[] {
  if (all.length < 2) return [...all];
  const seen = new Set<string>();
  return all.filter(({ state, used }) => {
    const calls = used.map(({ operation }) => `${operation.client}@${operation.call}`);
    const name = `${calls.sort().join()} ${identity(state)}`;
    return !seen.has(name) && seen.add(name);
  });
}

/** The possible effect on one key of a write without a response. */
export interface UnseenWrite {
  readonly task: Task;
  /** The compares on this key. Those on other keys may hold or fail. */
  readonly compares: readonly ComparisonAt[];
  readonly isDecided: boolean;
  readonly success: readonly Step[];
  readonly failure: readonly Step[];
}

export function unseenWritesFor(task: Task, at: number): UnseenWrite {
  const compares = task.compares.filter((compare) => compare.at === at);
  const isOn = (step: Step) =>
    step.kind !== "get" && ("keys" in step ? step.keys.includes(at) : step.at === at);
  return {
    task,
    compares,
    isDecided: compares.length === task.compares.length,
    success: task.succeeded === false ? [] : task.success.filter(isOn),
    failure: task.succeeded === true ? [] : task.failure.filter(isOn),
  };
}

/** Returns the changed states that the write can produce. */
function effectsOf(write: UnseenWrite, before: KeyState): KeyState[] {
  let mayHold = true;
  let mayFail = !write.isDecided;
  for (const compare of write.compares) {
    const one = holds(before, compare);
    if (one === false) mayHold = false;
    if (one !== true) mayFail = true;
  }
  const effects: KeyState[] = [];
  const add = (steps: readonly Step[]) => {
    const after = steps.reduce(afterUnseen, before);
    if (after !== null && after !== before) effects.push(after);
  };
  if (mayHold) add(write.success);
  if (mayFail) add(write.failure);
  return effects;
}

function afterUnseen(state: KeyState | null, step: Step): KeyState | null {
  if (state === null) return null;
  switch (step.kind) {
    case "delete":
      return state.version > 0 ? ABSENT : state;
    case "expire":
      return state.lease === step.lease ? ABSENT : state;
    case "put":
    case "increment":
      return afterStep(state, step, NO_RESULT);
    case "get":
    case "range":
      return state;
  }
}
