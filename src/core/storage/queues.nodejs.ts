/** Runs calls for the same file one after the other, and calls for different files in parallel. */
import type { OnDurable } from "./disk.ts";

interface Queue {
  readonly waiting: ((next: OnDurable) => void)[];
  isBusy: boolean;
}

export class FileQueues {
  readonly #queues = new Map<string, Queue>();
  #stopped = false;
  #onIdle: OnDurable = () => {};

  /** Runs `run` when all earlier calls for the file have called their `next`. */
  add(name: string, run: (next: OnDurable) => void): void {
    if (this.#stopped) return;
    const queue = this.#queues.get(name) ?? { waiting: [], isBusy: false };
    this.#queues.set(name, queue);
    queue.waiting.push(run);
    if (!queue.isBusy) this.#next(name, queue);
  }

  /** Stops starting queued calls. Running calls no longer need to call `next`. */
  stop(): void {
    this.#stopped = true;
    this.#onIdle();
  }

  get isStopped(): boolean {
    return this.#stopped;
  }

  /** Resolves when no calls are left. */
  async idle(): Promise<void> {
    while (!this.#stopped && this.#queues.size > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
    }
  }

  #next(name: string, queue: Queue): void {
    const run = queue.waiting.shift();
    queue.isBusy = run !== undefined;
    if (run !== undefined) return run(() => this.#next(name, queue));
    this.#queues.delete(name);
    if (this.#queues.size === 0) this.#onIdle();
  }
}
