/**
 * A resumable backtracking search for an order of operations that explains all responses (Wing and
 * Gong, with Lowe's memoization).
 */
import { execute, emptyStore, storeIdentity, type StoreState } from "./store.ts";
import type { Task } from "./task.ts";

/** A call or a return, in a linked list sorted by time. */
interface Event {
  readonly id: number;
  /** For a call, its return event. For a return, null. */
  match: Event | null;
  prev: Event | null;
  next: Event | null;
}

interface Placed {
  readonly call: Event;
  readonly before: StoreState;
}

/** Each step tries to linearize one more operation, or backtracks. */
export class Search {
  /** The task indexes of the longest valid order so far. */
  longest: number[] = [];
  /** The number of memoized pairs of a state and a set of linearized operations. */
  memoized = 0;
  /** The number of steps taken. */
  steps = 0;
  private readonly tasks: readonly Task[];
  private readonly head: Event = { id: -1, match: null, prev: null, next: null };
  private readonly placed: Placed[] = [];
  private readonly bits: Uint32Array;
  private readonly seen = new Map<string, Uint32Array[]>();
  private state: StoreState;
  private at: Event | null;
  /** The number of operations left to linearize. Those of unknown outcome are optional. */
  private open: number;

  /** `keys` is the number of keys that the tasks use. */
  constructor(tasks: readonly Task[], keys: number) {
    this.tasks = tasks;
    this.state = emptyStore(keys);
    this.bits = new Uint32Array(Math.ceil(tasks.length / 32));
    this.open = tasks.filter(({ operation }) => operation.outcome !== "unknown").length;
    this.link();
    this.at = this.head.next;
  }

  /** Runs up to `steps` steps. Returns `more` if the search has not finished. */
  run(steps: number): "ok" | "illegal" | "more" {
    for (const end = this.steps + steps; this.steps < end; this.steps++) {
      if (this.open === 0) return "ok";
      if (this.at === null) return "illegal";
      if (this.at.match !== null) this.tryCall(this.at, this.at.match);
      else if (!this.backtrack()) return "illegal";
    }
    return "more";
  }

  private tryCall(call: Event, end: Event): void {
    const task = this.tasks[call.id] as Task;
    const after = execute(this.state, task);
    if (after === null || !this.isNew(call.id, after)) {
      this.at = call.next;
      return;
    }
    this.placed.push({ call, before: this.state });
    this.state = after;
    if (task.operation.outcome !== "unknown") this.open--;
    unlink(call);
    unlink(end);
    if (this.placed.length > this.longest.length) this.longest = this.placed.map((p) => p.call.id);
    this.at = this.head.next;
  }

  /** Undoes the last choice, after reaching the return of an operation that is not linearized. */
  private backtrack(): boolean {
    const last = this.placed.pop();
    if (last === undefined) return false;
    const { call, before } = last;
    this.state = before;
    if (this.tasks[call.id]?.operation.outcome !== "unknown") this.open++;
    this.flip(call.id);
    if (call.match !== null) relink(call.match);
    relink(call);
    this.at = call.next;
    return true;
  }

  /** Memoizes the linearized set and its state. Returns false if the pair was already visited. */
  private isNew(id: number, state: StoreState): boolean {
    this.flip(id);
    const name = `${this.hash()} ${storeIdentity(state)}`;
    const sets = this.seen.get(name);
    const isKnown = sets?.some((set) => equal(set, this.bits)) ?? false;
    if (isKnown) {
      this.flip(id);
      return false;
    }
    if (sets === undefined) this.seen.set(name, [this.bits.slice()]);
    else sets.push(this.bits.slice());
    this.memoized++;
    return true;
  }

  private flip(id: number): void {
    const word = id >>> 5;
    this.bits[word] = (this.bits[word] ?? 0) ^ (1 << (id & 31));
  }

  private hash(): number {
    let hash = 0;
    for (const word of this.bits) hash = (Math.imul(hash, 0x01000193) ^ word) | 0;
    return hash;
  }

  /**
   * Links the events by time. Calls sort first at equal times, so such operations are concurrent.
   */
  private link(): void {
    const moments = this.tasks.flatMap(({ operation }, id) => {
      const end: Event = { id, match: null, prev: null, next: null };
      const call: Event = { id, match: end, prev: null, next: null };
      const endAt = operation.return ?? Number.POSITIVE_INFINITY;
      return [
        { time: operation.call, order: 0, event: call },
        { time: endAt, order: 1, event: end },
      ];
    });
    moments.sort((a, b) => (a.time === b.time ? a.order - b.order : a.time < b.time ? -1 : 1));
    let last = this.head;
    for (const { event } of moments) {
      last.next = event;
      event.prev = last;
      last = event;
    }
  }
}

function unlink(event: Event): void {
  if (event.prev !== null) event.prev.next = event.next;
  if (event.next !== null) event.next.prev = event.prev;
}

/** Events are relinked in reverse order of removal, so their neighbors are already in the list. */
function relink(event: Event): void {
  if (event.prev !== null) event.prev.next = event;
  if (event.next !== null) event.next.prev = event;
}

function equal(a: Uint32Array, b: Uint32Array): boolean {
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}
