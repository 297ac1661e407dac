/** Retries a request across nodes until one returns a definite response. */
import { call, type CallOptions, type Reply } from "./client.ts";
import { until } from "./until.ts";

interface Node {
  readonly url: string;
}

/** A response, and the number of attempts that it took. */
export interface RetriedReply extends Reply {
  readonly attempts: number;
}

/** Long enough for several elections on a busy machine. */
const RETRY_TIMEOUT_MS = 30_000;

/**
 * Sends the request to each node in order until one responds with a status below 500. A request
 * without an idempotency key may be applied more than once. Fails after 30 seconds.
 */
export function callWithRetry(
  nodes: readonly Node[],
  path: string,
  options: CallOptions = {},
): Promise<RetriedReply> {
  let attempts = 0;
  const attempt = async () => {
    const node = nodes[attempts++ % nodes.length];
    if (node === undefined) throw new Error("no nodes");
    // A network error is retried, although the request may have been applied.
    const reply = await call(`${node.url}${path}`, options).catch(() => null);
    return reply !== null && reply.status < 500 && { ...reply, attempts };
  };
  return until(`a response to ${options.method ?? "GET"} ${path}`, attempt, RETRY_TIMEOUT_MS);
}
