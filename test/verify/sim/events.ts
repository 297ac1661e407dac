/** The simulator's deterministic event queue, which also defines simulated time. */
import type { Millis } from "../../../src/lib/clock.ts";

interface Event {
  readonly at: number;
  readonly order: number;
  readonly run: () => void;
}

/** A binary heap ordered by time. Simultaneous events run in insertion order. */
export class EventQueue {
  now = 0;
  /** The number of events that have run. */
  count = 0;
  private heap: Event[] = [];
  private order = 0;

  get time(): Millis {
    return this.now as Millis;
  }

  /** As with real timers, a deadline in the past is due at once. */
  after(ms: number, run: () => void): void {
    this.heap.push({ at: this.now + Math.max(0, ms), order: this.order++, run });
    this.up(this.heap.length - 1);
  }

  /** Runs the next event. Returns false if the queue is empty. */
  step(): boolean {
    const first = this.heap[0];
    if (first === undefined) return false;
    const last = this.heap.pop() as Event;
    if (this.heap.length > 0) {
      this.heap[0] = last;
      this.down(0);
    }
    this.now = first.at;
    this.count += 1;
    first.run();
    return true;
  }

  private up(start: number): void {
    let at = start;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!this.before(at, parent)) return;
      this.swap(at, parent);
      at = parent;
    }
  }

  private down(start: number): void {
    let at = start;
    for (;;) {
      const left = 2 * at + 1;
      let least = at;
      if (left < this.heap.length && this.before(left, least)) least = left;
      if (left + 1 < this.heap.length && this.before(left + 1, least)) least = left + 1;
      if (least === at) return;
      this.swap(at, least);
      at = least;
    }
  }

  private before(a: number, b: number): boolean {
    const [x, y] = [this.heap[a] as Event, this.heap[b] as Event];
    return x.at < y.at || (x.at === y.at && x.order < y.order);
  }

  private swap(a: number, b: number): void {
    const x = this.heap[a] as Event;
    this.heap[a] = this.heap[b] as Event;
    this.heap[b] = x;
  }
}
