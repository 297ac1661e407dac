/** Attributes values that were read to the writes of unknown outcome that produced them. */
import type { AnyOperation, StepResult } from "./history.ts";
import type { Step, Task } from "./task.ts";

/** A version of a key that a read observed. */
interface Seen {
  readonly at: number;
  readonly revision: number;
  readonly reported: StepResult;
  readonly reader: Task;
}

/** The writes that reads proved applied, with their revisions, and the remaining unseen writes. */
export interface AttributedWrites {
  readonly found: readonly Task[];
  readonly left: readonly Task[];
}

/** A read of a value that no write can have produced. */
interface NoWriter {
  /** A one-sentence description. */
  readonly what: string;
  /** The read. */
  readonly operations: readonly AnyOperation[];
}

/**
 * A revision that was read, but that no write reported, must come from a write in `unseen`. If one
 * of them writes the value that was read, it gets that revision and is added to `owners`. If the
 * value identifies no write, it suffices that one of them could have written the key.
 */
export function attributeUnseenWrites(
  tasks: readonly Task[],
  owners: Map<number, Task>,
  unseen: readonly Task[],
): AttributedWrites | NoWriter {
  const left = new Set(unseen);
  const found: Task[] = [];
  const writers = writersOf(unseen);
  const seen = tasks.flatMap(changesSeenBy).filter(({ revision }) => !owners.has(revision));
  for (const { at, revision, reported, reader } of seen) {
    if (owners.has(revision) || reported.value === undefined) continue;
    const writer = writers.get(`${at} ${reported.value}`)?.find(({ task }) => {
      return left.has(task) && isInTime(task, reader);
    });
    if (writer === undefined) continue;
    left.delete(writer.task);
    const either = writers
      .get(`${at} ${reported.value}`)
      ?.filter(({ task }) => task === writer.task);
    const succeeded = either?.length === 1 ? writer.succeeded : null;
    const task = { ...writer.task, succeeded, writes: true, revision };
    owners.set(revision, task);
    found.push(task);
  }
  const open = seen.filter(({ revision }) => !owners.has(revision));
  for (const { at, revision, reader, reported } of open) {
    const mayBe = [...left].some(
      (task) => isInTime(task, reader) && mayHaveWritten(task, at, reported),
    );
    if (mayBe) continue;
    const what = `revision ${revision} of the key was read, but no write can have created it`;
    return { what, operations: [reader.operation] };
  }
  return { found, left: [...left] };
}

function isInTime({ operation }: Task, reader: Task): boolean {
  return operation.call <= (reader.operation.return ?? Number.POSITIVE_INFINITY);
}

/** Indexes puts by key and value, together with the branch that contains each. */
function writersOf(unseen: readonly Task[]) {
  const writers = new Map<string, { readonly task: Task; readonly succeeded: boolean }[]>();
  for (const task of unseen) {
    for (const succeeded of [true, false]) {
      for (const step of succeeded ? task.success : task.failure) {
        if (step.kind !== "put") continue;
        const name = `${step.at} ${step.value}`;
        const list = writers.get(name);
        if (list === undefined) writers.set(name, [{ task, succeeded }]);
        else list.push({ task, succeeded });
      }
    }
  }
  return writers;
}

/** Whether the task has an increment of the key, or a put when the read reported no value. */
function mayHaveWritten({ success, failure }: Task, at: number, { value }: StepResult): boolean {
  return [...success, ...failure].some((step) => {
    if (step.kind === "increment") return step.at === at;
    return step.kind === "put" && step.at === at && value === undefined;
  });
}

/** The key versions that a response reports. */
function changesSeenBy(reader: Task): Seen[] {
  const steps = [...reader.success, ...reader.failure];
  return steps
    .flatMap((step) => readResultsIn(step))
    .flatMap(([at, reported]) => {
      const { version = 0, revision } = reported;
      if (version === 0 || revision === undefined) return [];
      return [{ at, revision, reported, reader }];
    });
}

function readResultsIn(step: Step): (readonly [number, StepResult])[] {
  if (step.kind === "range") return [...step.items];
  return step.kind === "get" && step.reported !== null ? [[step.at, step.reported]] : [];
}
