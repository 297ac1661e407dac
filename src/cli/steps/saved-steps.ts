/**
 * Keeps the steps of `undo`, `push` and `copy`. The history may be compacted while the user reads
 * the preview, or because of the command's own writes. Steps that would take much memory are kept
 * in a temporary file.
 */
import { Buffer } from "node:buffer";
import type { Step } from "../../client/undo/undo.ts";
import { type OpenFile, spoolToTempFile } from "../../etcd/files/files.ts";

export interface SavedSteps extends Iterable<Step> {
  close(): void;
}

/** The steps of any one transaction stay in memory. */
const MEMORY_BYTES_MAX = 16 * 1024 * 1024;
/** The memory of a step besides its key and values. */
const STEP_BYTES = 256;
const LENGTH_BYTES = 4;
/** The errors of a temporary directory that is missing, read-only or full. */
const UNUSABLE = new Set(["ENOENT", "ENOTDIR", "EACCES", "EPERM", "EROFS", "ENOSPC", "EDQUOT"]);

/** Resolves to null if there is no room for the file, as in a container without /tmp. */
export async function saveSteps(steps: AsyncGenerator<Step, void>): Promise<SavedSteps | null> {
  const first: Step[] = [];
  for (let bytes = 0; bytes <= MEMORY_BYTES_MAX; ) {
    const { value: step } = await steps.next();
    if (step === undefined) return inMemory(first);
    first.push(step);
    bytes += memoryOf(step);
  }
  async function* all(): AsyncGenerator<Step, void> {
    yield* first.splice(0);
    yield* steps;
  }
  try {
    const file = await spoolToTempFile(encoded(all()));
    return { [Symbol.iterator]: () => decoded(file), close: () => file.close() };
  } catch (error) {
    if (UNUSABLE.has((error as NodeJS.ErrnoException).code ?? "")) return null;
    throw error;
  }
}

/** Keeps all steps in memory, however large they are. */
export async function keepSteps(steps: AsyncIterable<Step>): Promise<SavedSteps> {
  const all: Step[] = [];
  for await (const step of steps) all.push(step);
  return inMemory(all);
}

function inMemory(steps: readonly Step[]): SavedSteps {
  return { [Symbol.iterator]: () => steps.values(), close() {} };
}

function memoryOf({ key, value, currentValue = "", removal }: Step): number {
  const own = STEP_BYTES + key.length + value.length + currentValue.length;
  return removal === undefined ? own : own + memoryOf(removal);
}

async function* encoded(steps: AsyncIterable<Step>): AsyncGenerator<Uint8Array> {
  for await (const { value, ...step } of steps) {
    const head = JSON.stringify(step);
    const record = Buffer.from(`${"\0".repeat(2 * LENGTH_BYTES)}${head}${value}`, "latin1");
    record.writeUInt32BE(head.length, 0);
    record.writeUInt32BE(value.length, LENGTH_BYTES);
    yield record;
  }
}

function* decoded(file: OpenFile): Generator<Step> {
  for (let at = 0; at < file.size; ) {
    const lengths = file.read(at, 2 * LENGTH_BYTES);
    const [head, value] = [lengths.readUInt32BE(0), lengths.readUInt32BE(LENGTH_BYTES)];
    const bytes = file.read(at + lengths.length, head + value);
    const step = JSON.parse(bytes.toString("latin1", 0, head)) as Omit<Step, "value">;
    yield { ...step, value: bytes.toString("latin1", head) };
    at += lengths.length + bytes.length;
  }
}
