/** Asks nodes whether they are ready, with at most one connection to each. */
import type { Endpoint } from "./endpoint.ts";
import { QuorateError } from "../error.ts";
import type { HttpClient } from "./http-client.ts";

/** A node that has lost its quorum passes `/readyz` for seconds, but never a linearizable read. */
type ProbePath = "/readyz" | "/readyz/linearizable_read";

export class ReadinessProbes {
  readonly #http: HttpClient;
  readonly #path: ProbePath;
  readonly #running = new Map<Endpoint, Promise<boolean>>();

  constructor(http: HttpClient, path: ProbePath) {
    this.#http = http;
    this.#path = path;
  }

  /** Shares a probe that is already running, and then also its timeout. */
  isReady(endpoint: Endpoint, timeoutMs: number): Promise<boolean> {
    const probe = this.#running.get(endpoint) ?? this.#probe(endpoint, timeoutMs);
    this.#running.set(endpoint, probe);
    return probe;
  }

  async #probe(endpoint: Endpoint, timeoutMs: number): Promise<boolean> {
    const timeout = new AbortController();
    const timer = setTimeout(() => timeout.abort(), timeoutMs);
    const request = { method: "GET", path: this.#path } as const;
    const isReady = await this.#http.request(endpoint, request, timeout.signal).then(
      () => true,
      (error: unknown) => this.#isPassedCheck(error),
    );
    clearTimeout(timer);
    this.#running.delete(endpoint);
    return isReady;
  }

  /** The path of a single check belongs to etcd's API, whose responses do not name their node. */
  #isPassedCheck(error: unknown): boolean {
    return this.#path !== "/readyz" && error instanceof QuorateError && error.status === 200;
  }
}
