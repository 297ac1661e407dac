/** Lets a client's updates of one key take turns. In parallel, they would conflict. */
import { closedError } from "./transport/call-failures.ts";
import { ConnectionQueue } from "./transport/connection-queue.ts";
import { QuorateError } from "./error.ts";
import { LinkedController } from "./linked-controller.ts";

interface KeyQueue {
  readonly queue: ConnectionQueue;
  /** The updates that run or wait. */
  updates: number;
}

interface TurnLimits {
  /** The time at which the wait ends, by `now()`. */
  readonly until: number;
  readonly signal: AbortSignal | undefined;
}

export class UpdateTurns {
  readonly #closed: AbortSignal;
  readonly #keys = new Map<string, KeyQueue>();

  constructor(closed: AbortSignal) {
    this.#closed = closed;
  }

  /**
   * Runs `update` after the key's earlier updates. Rejects without it if the wait ends first. The
   * turn lasts until `update` settles or calls `endTurn`.
   */
  async run<T>(
    key: string,
    limits: TurnLimits,
    update: (endTurn: () => void) => Promise<T>,
  ): Promise<T> {
    const entry = this.#keys.get(key) ?? { queue: new ConnectionQueue(1, () => 0), updates: 0 };
    this.#keys.set(key, entry);
    entry.updates += 1;
    let turn: number | null = null;
    const endTurn = (): void => {
      if (turn !== null) entry.queue.release(turn);
      turn = null;
    };
    try {
      turn = entry.queue.take() ?? (await this.#wait(entry.queue, limits));
      if (turn !== null) return await update(endTurn);
      limits.signal?.throwIfAborted();
      throw this.#closed.aborted ? closedError("not_applied") : turnTimeoutError(key);
    } finally {
      endTurn();
      entry.updates -= 1;
      if (entry.updates === 0) this.#keys.delete(key);
    }
  }

  async #wait(queue: ConnectionQueue, { until, signal }: TurnLimits): Promise<number | null> {
    const waiting = new LinkedController(this.#closed, signal);
    const turn = await queue.wait({ until, signal: waiting.signal, isRetry: false });
    waiting.unlink();
    return turn;
  }
}

function turnTimeoutError(key: string): QuorateError {
  const facts = { code: "NO_ANSWER", outcome: "not_applied", retryable: true } as const;
  const text = `the update of ${JSON.stringify(key)} timed out while it waited for earlier updates`;
  return new QuorateError(`${text} of that key: if the cluster is healthy, raise timeoutMs`, facts);
}
