/** Asks nodes whether they are ready, with at most one connection to each. */
import type { Endpoint } from "./endpoint.ts";
import type { HttpClient } from "./http-client.ts";

export class ReadinessProbes {
  readonly #http: HttpClient;
  readonly #running = new Map<Endpoint, Promise<boolean>>();

  constructor(http: HttpClient) {
    this.#http = http;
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
    const request = { method: "GET", path: "/readyz" } as const;
    const response = await this.#http.request(endpoint, request, timeout.signal).catch(() => null);
    clearTimeout(timer);
    this.#running.delete(endpoint);
    return response !== null;
  }
}
