/**
 * A service that runs as several instances. The elected instance writes a report at intervals,
 * while the feature flag `flags/reports` is `on`.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Leadership, QuorateClient, QuorateError } from "quorate";

export interface ServiceOptions {
  readonly endpoints: readonly string[];
  readonly name: string;
  readonly intervalMs: number;
}

export class ReportService {
  /** Settles when the instance has stopped. It rejects after an unexpected error. */
  readonly finished: Promise<void>;
  readonly #options: ServiceOptions;
  readonly #client: QuorateClient;
  readonly #stop = new AbortController();

  constructor(options: ServiceOptions) {
    this.#options = options;
    this.#client = new QuorateClient({ endpoints: options.endpoints, timeoutMs: 30_000 });
    this.finished = this.#run().finally(() => this.#client.close());
  }

  /** Resigns, so that another instance takes over at once. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await this.finished;
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    // The client keeps this copy of the flags up to date, so reading a flag needs no request.
    const flags = await this.#client.followPrefix("flags/");
    const isEnabled = (): boolean => flags.value.get("flags/reports")?.value === "on";
    const election = this.#client.election("reports/leader");
    try {
      while (!signal.aborted) {
        await this.#lead(await election.campaign(this.#options.name, { signal }), isEnabled);
      }
    } catch (error) {
      if (error !== signal.reason) throw error;
    } finally {
      flags.close();
    }
  }

  /** Works until the instance stops or loses its leadership. */
  async #lead(leadership: Leadership, isEnabled: () => boolean): Promise<void> {
    try {
      while (!this.#stop.signal.aborted && !leadership.signal.aborted) {
        if (isEnabled()) await this.#report(leadership);
        await sleep(this.#options.intervalMs);
      }
    } finally {
      await leadership.resign().catch(logOutage);
    }
  }

  /** The guard makes the cluster refuse a report from an instance that no longer leads. */
  async #report({ guard }: Leadership): Promise<void> {
    const put = { key: "reports/latest", value: `written by ${this.#options.name}` };
    await this.#client.txn({ compare: [guard], success: [{ put }] }).catch(logOutage);
  }
}

/** An outage is not fatal: the next report replaces a failed one, and a leadership expires. */
function logOutage(error: unknown): void {
  if (!(error instanceof QuorateError)) throw error;
  console.warn(`Quorate: ${error.message}`);
}
