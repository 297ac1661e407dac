/** Checks that all nodes converge on the same state once the load has stopped. */
import { request } from "undici";
import { until } from "../../support/until.ts";

/** A node's name and address. It may run as a process or in a container. */
export interface NodeAddress {
  readonly name: string;
  /** The client URL. */
  readonly url: string;
}

/** A node's term, revision and log indexes. */
export interface NodeProgress {
  readonly term: number;
  readonly revision: number;
  readonly keys: number;
  readonly log: { readonly last: number; readonly committed: number; readonly applied: number };
}

const CONVERGENCE_TIMEOUT_MS = 30_000;

/** Waits until all nodes have applied the same, complete log. Returns their common status. */
export async function waitForConvergence(nodes: readonly NodeAddress[]): Promise<NodeProgress> {
  return until(
    "all nodes have applied the same log",
    async () => {
      const all = await Promise.all(nodes.map(progressOf));
      const [first] = all;
      if (first === undefined || first.log.applied !== first.log.last) return null;
      const isSame = all.every((each) => JSON.stringify(each) === JSON.stringify(first));
      return isSame ? first : null;
    },
    CONVERGENCE_TIMEOUT_MS,
  );
}

/** Reads the keys from every node with stale reads, and describes any differences. */
export async function differences(
  nodes: readonly NodeAddress[],
  keys: readonly string[],
): Promise<readonly string[]> {
  const found: string[] = [];
  for (const key of keys) {
    const responses = await Promise.all(nodes.map((node) => readStale(node, key)));
    if (new Set(responses).size === 1) continue;
    const said = responses.map((response, at) => `${nodes[at]?.name}: ${response}`);
    found.push(`${key} differs: ${said.join("; ")}`);
  }
  return found;
}

async function progressOf({ url }: NodeAddress): Promise<NodeProgress> {
  const response = await request(`${url}/v1/status`, { signal: AbortSignal.timeout(5_000) });
  const { term, revision, keys, log } = (await response.body.json()) as NodeProgress;
  const { last, committed, applied } = log;
  return { term, revision, keys, log: { last, committed, applied } };
}

async function readStale({ url }: NodeAddress, key: string): Promise<string> {
  const path = `/keys/${encodeURIComponent(key)}?consistency=stale`;
  const response = await request(`${url}${path}`, { signal: AbortSignal.timeout(5_000) });
  const { "quorate-version": version, etag } = response.headers;
  return `${response.statusCode} ${await response.body.text()} ${String(version)} ${String(etag)}`;
}
