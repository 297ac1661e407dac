/** Replays all tasks in revision order, and checks each response against the resulting state. */
import { must } from "../../../src/lib/assert.ts";
import type { StepResult } from "./history.ts";
import type { Keys } from "./keys.ts";
import { reconcile, holds, type KeyState, ABSENT } from "./model.ts";
import { PossibleKey, type UnseenWrite, unseenWritesFor } from "./possible-states.ts";
import { afterStep } from "./store.ts";
import { keysOf, type Step, type Task } from "./task.ts";

/** A write of unknown outcome whose value was read counts as a known write here. */
export interface ReplayDeps {
  readonly keys: Keys;
  /** The write that created each revision. */
  readonly owners: ReadonlyMap<number, Task>;
  /** Writes that may or may not have been applied, at an unknown revision. */
  readonly unseen: readonly Task[];
}

/** The next task to replay. */
interface Turn {
  readonly task: Task;
  /** The revision that the task wrote or read. */
  readonly revision: number;
}

/** A key's possible states, and the number of unattributed revisions at its last access. */
interface TrackedKey {
  readonly key: PossibleKey;
  gaps: number;
  /** The key's last write, if known. */
  by: Task | null;
}

/** Tasks must be replayed in revision order, with each revision's write before its reads. */
export class Replay {
  private readonly deps: ReplayDeps;
  private readonly tracked: (TrackedKey | undefined)[] = [];
  private readonly unseenBy = new Map<number, UnseenWrite[]>();
  /** The revisions of transactions whose branch is unknown. */
  private readonly unknownBranches = new Set<number>();
  private owned = 0;
  private lastOwned = 0;

  constructor(deps: ReplayDeps) {
    this.deps = deps;
    for (const task of deps.unseen) {
      for (const at of new Set(keysOf(task))) {
        const list = this.unseenBy.get(at);
        if (list === undefined) this.unseenBy.set(at, [unseenWritesFor(task, at)]);
        else list.push(unseenWritesFor(task, at));
      }
    }
  }

  /** Replays a task. Returns the contradiction with earlier tasks, or null if there is none. */
  take({ task, revision }: Turn): { readonly what: string; readonly by: Task | null } | null {
    if (task.revision !== null && task.revision > this.lastOwned) {
      this.owned += 1;
      this.lastOwned = task.revision;
    }
    const turn = { task, revision };
    if (task.succeeded === null) return this.takeUnknownBranch(turn);
    const mismatch = this.evaluateCompares(turn);
    if (mismatch !== null) return mismatch;
    const steps = task.succeeded ? task.success : task.failure;
    for (const step of steps) {
      const problem = this.execute(turn, step);
      if (problem !== null) return problem;
    }
    return null;
  }

  /**
   * Replays a transaction of unknown branch. Its compares select the branch, if they are certain.
   */
  private takeUnknownBranch(turn: Turn): ReturnType<Replay["take"]> {
    const { task, revision } = turn;
    const evaluated = task.compares.map((compare) => {
      const { key } = this.advance(turn, compare.at);
      const isOne = key.isCertain && key.example !== null;
      return isOne ? holds(key.example, compare) : null;
    });
    if (evaluated.includes(false))
      return this.take({ task: { ...task, succeeded: false }, revision });
    if (!evaluated.includes(null))
      return this.take({ task: { ...task, succeeded: true }, revision });
    this.unknownBranches.add(revision);
    for (const at of new Set(keysOf(task)))
      this.advance(turn, at).key.allowWrites([unseenWritesFor(task, at)], 1);
    return null;
  }

  /** Returns the key's states as of its last access. */
  private last(at: number): TrackedKey {
    const tracked = this.tracked[at] ?? { key: new PossibleKey(), gaps: 0, by: null };
    this.tracked[at] = tracked;
    return tracked;
  }

  /** Returns the key's states, including the effects of unseen writes up to this revision. */
  private advance({ task, revision }: Turn, at: number): TrackedKey {
    const tracked = this.last(at);
    const gaps = revision - this.owned;
    if (gaps > tracked.gaps) {
      const end = task.operation.return ?? Number.POSITIVE_INFINITY;
      const writes = this.unseenBy.get(at) ?? [];
      const inTime = writes.filter((write) => write.task.operation.call <= end);
      if (inTime.length > 0) tracked.key.allowWrites(inTime, gaps - tracked.gaps);
      tracked.gaps = gaps;
    }
    return tracked;
  }

  /** Advances a key to this revision when no unseen write can have changed it. */
  private unchanged({ revision }: Turn, tracked: TrackedKey): TrackedKey {
    tracked.gaps = Math.max(tracked.gaps, revision - this.owned);
    return tracked;
  }

  private evaluateCompares(turn: Turn): ReturnType<Replay["take"]> {
    const { compares, succeeded } = turn.task;
    let allHold = true;
    for (const compare of compares) {
      const { key, by } = this.advance(turn, compare.at);
      const before = key.example;
      const isThis = (state: KeyState) => holds(state, compare);
      if (succeeded === true && !key.narrow((state) => (isThis(state) === false ? null : state))) {
        return this.mismatch(compare.at, { before, by, reported: `compared as ${show(compare)}` });
      }
      const { example } = key;
      if (example === null || isThis(example) !== true || !key.isCertain) allHold = false;
    }
    const isWrong = succeeded === false && (allHold || !this.narrowSingle(turn));
    if (!isWrong) return null;
    const what = `all compares held at revision ${turn.revision}, but were reported as failed`;
    return { what, by: null };
  }

  /** Narrows a key's states by a lone compare that failed. Returns false if it must have held. */
  private narrowSingle(turn: Turn): boolean {
    const [compare, ...others] = turn.task.compares;
    if (compare === undefined || others.length > 0) return true;
    const { key } = this.advance(turn, compare.at);
    return key.narrow((state) => (holds(state, compare) === true ? null : state));
  }

  private execute(turn: Turn, step: Step): ReturnType<Replay["take"]> {
    switch (step.kind) {
      case "get":
        return step.reported === null ? null : this.observe(turn, step.at, step.reported);
      case "put":
      case "increment":
        return this.change(turn, step);
      case "delete":
        return this.remove(turn, step);
      case "range":
        return this.list(turn, step);
      case "expire":
        return null;
    }
  }

  private observe(turn: Turn, at: number, reported: StepResult): ReturnType<Replay["take"]> {
    const tracked = this.last(at);
    if (tracked.key.isCertainly(reported)) {
      this.unchanged(turn, tracked);
      return null;
    }
    const { key, by } = this.advance(turn, at);
    const before = key.example;
    // A known write would have recorded its revision in the key's state.
    const isKnown = (of: number) => this.deps.owners.has(of) && !this.unknownBranches.has(of);
    const mayBeUnseen = reported.revision === undefined || !isKnown(reported.revision);
    const isKept = key.narrow((state) => {
      if (state.version > 0 && state.revision === null && !mayBeUnseen) return null;
      return reconcile(state, reported);
    });
    if (!isKept)
      return this.mismatch(at, { before, by, reported: `read as ${describe(reported)}` });
    if (!this.deps.keys.isLeased(at)) key.adopt(reported, null);
    return null;
  }

  private change(
    turn: Turn,
    step: Extract<Step, { readonly kind: "put" | "increment" }>,
  ): ReturnType<Replay["take"]> {
    const { reported } = step;
    const { revision } = turn.task;
    const learn = (state: KeyState) => afterStep(state, step, { reported, revision });
    const last = this.last(step.at);
    // If the response matches the key's only state, writes of unknown outcome need not be
    // considered.
    const isAsExpected =
      reported?.version !== undefined && last.key.isCertain && last.key.may(learn);
    const tracked = isAsExpected ? this.unchanged(turn, last) : this.advance(turn, step.at);
    const { key, by } = tracked;
    const before = key.example;
    if (!key.narrow(learn)) {
      const reported = `${step.kind} with the response ${describe(step.reported ?? {})}`;
      return this.mismatch(step.at, { before, by, reported });
    }
    if (step.kind === "put") key.adopt({ ...reported, value: step.value }, step.lease);
    tracked.by = turn.task;
    return null;
  }

  private remove(
    turn: Turn,
    step: Extract<Step, { readonly kind: "delete" }>,
  ): ReturnType<Replay["take"]> {
    const counted = this.count(turn, step.keys);
    for (const at of step.keys) {
      const tracked = this.advance(turn, at);
      tracked.key.setState(ABSENT);
      tracked.by = turn.task;
    }
    return checkCount(turn, counted, step.reported?.deleted ?? null, "deleted");
  }

  private list(
    turn: Turn,
    step: Extract<Step, { readonly kind: "range" }>,
  ): ReturnType<Replay["take"]> {
    const isWhole = step.items.size < step.limit;
    const last = [...step.items.keys()].reduce((a, b) => Math.max(a, b), -1);
    for (const at of step.keys) {
      const reported = step.items.get(at);
      if (reported === undefined && !isWhole && at > last) continue;
      const problem = this.observe(turn, at, reported ?? { version: 0 });
      if (problem !== null) return problem;
    }
    const isForeign = [...step.items.keys()].some((at) => !step.keys.includes(at));
    if (isForeign || step.items.size > step.limit) {
      return { what: "a list returned more than was requested", by: null };
    }
    return checkCount(turn, this.count(turn, step.keys), step.count, "counted");
  }

  /** Counts the keys that certainly exist, and those that possibly do. */
  private count(turn: Turn, keys: readonly number[]) {
    const present = keys.map((at) => this.advance(turn, at).key.presence);
    const certain = present.filter((each) => each.certain).length;
    return { certain, possible: present.filter((each) => each.possible).length };
  }

  private mismatch(
    at: number,
    { before, by, reported }: { before: KeyState | null; by: Task | null; reported: string },
  ) {
    const name = must(this.deps.keys.names[at], "the key is not in the history");
    const was = before === null ? "perhaps anything" : describe(before);
    return { what: `key ${name} was ${was}, but ${reported}`, by };
  }
}

function checkCount(
  { revision }: Turn,
  { certain, possible }: { readonly certain: number; readonly possible: number },
  reported: number | null,
  done: string,
): ReturnType<Replay["take"]> {
  if (reported === null || (reported >= certain && reported <= possible)) return null;
  const range = certain === possible ? String(certain) : `${certain} to ${possible}`;
  return {
    what: `at revision ${revision} there were ${range} keys, ${reported} ${done}`,
    by: null,
  };
}

function show({ target, relation, to }: Task["compares"][number]): string {
  return `${target} ${relation} ${to}`;
}

function describe({ version, revision, value }: StepResult | KeyState): string {
  if (version === 0) return "not there";
  const of = value === undefined ? "" : ` with ${JSON.stringify(value)}`;
  return `at version ${version} of revision ${revision}${of}`;
}
