/** The addresses and processes of the nodes that own the golden data directories. */
import { join } from "node:path";
import { type Settings, serve } from "../support/cluster.ts";
import { call } from "../support/client.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { until } from "../support/until.ts";

/**
 * The ports are fixed, because the stored configurations contain the peer URLs. They are below the
 * range that other tests use, and above those of common services.
 */
const PORTS = { n1: 11_901, n2: 11_903, n3: 11_905, n4: 11_907 } as const;

export type GoldenName = keyof typeof PORTS;

/** The initial members. n4 later replaced n2. */
export const FOUNDERS = ["n1", "n2", "n3"] as const satisfies readonly GoldenName[];
/** The nodes whose directories are stored. */
export const KEPT = ["n1", "n3", "n4"] as const satisfies readonly GoldenName[];

export function clientUrl(name: GoldenName): string {
  return `http://127.0.0.1:${PORTS[name]}`;
}

export function peerUrl(name: GoldenName): string {
  return `http://127.0.0.1:${PORTS[name] + 1}`;
}

/** Runs nodes whose data directories are in one folder, each named after its node. */
export class GoldenNodes {
  readonly #folder: string;
  readonly #processes = new Map<GoldenName, NodeProcess>();

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Starts a server process. `settings` are added to its name, directory and addresses. */
  start(name: GoldenName, settings: Settings = {}): void {
    const own: Settings = {
      name,
      "data-dir": join(this.#folder, name),
      "client-listen": clientUrl(name).slice("http://".length),
      "peer-listen": peerUrl(name).slice("http://".length),
    };
    this.#processes.set(name, serve({ ...own, ...settings }));
  }

  /** Waits until all nodes are ready. Rejects with a node's last log line if it exits. */
  async ready(): Promise<void> {
    for (const [name, node] of this.#processes) {
      await until(`${name} is ready`, async () => {
        if (node.exit !== null) throw new Error(`${name} ended: ${node.lines.at(-1)?.msg}`);
        const ready = call(`${clientUrl(name)}/v1/status`, { timeoutMs: 1_000 });
        return ready.then(
          ({ body }) => body["ready"] === true,
          () => false,
        );
      });
    }
  }

  /** All error and fatal log messages. */
  errorMessages(): readonly string[] {
    return [...this.#processes.values()].flatMap((node) => {
      return [...node.messages("error"), ...node.messages("fatal")];
    });
  }

  /** Stops the nodes gracefully and together, since a last node could not transfer leadership. */
  async stop(...names: readonly GoldenName[]): Promise<void> {
    await Promise.all(names.map((name) => this.#stop(name)));
  }

  /** Kills all running nodes. */
  async kill(): Promise<void> {
    await Promise.all([...this.#processes.values()].map((node) => node.kill()));
  }
  async #stop(name: GoldenName): Promise<void> {
    const node = this.#processes.get(name);
    this.#processes.delete(name);
    node?.signal("SIGTERM");
    await node?.exited;
  }
}
