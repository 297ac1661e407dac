/** Samples the nodes' memory use and open files, and detects leaks. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ChaosNode } from "./chaos-node.ts";

const INTERVAL_MS = 1_000;
const RSS_MAX_MB = 512;
/** Covers client and peer connections, log segments and the runtime's own files. */
const FILES_MAX = 250;
const MINUTE_MS = 60_000;
/** The store keeps five minutes of history, so memory is expected to grow until then. */
const FULL_MS = 6 * MINUTE_MS;
/** The length of the two compared windows. Each must include both young and old processes. */
const WINDOW_MS = 5 * MINUTE_MS;
/**
 * V8 eventually grows each of its two semi-spaces to 16 MiB. Any more growth is a leak: about 40
 * bytes per request, over half an hour at 500 requests per second.
 */
const GROWTH_MAX_MB = 32;

/** A node's resident memory, at a time since the start of the run. */
export interface Sample {
  readonly atMs: number;
  readonly rssMb: number;
}

export interface Peaks {
  readonly rssMb: number;
  readonly files: number;
}

/** Takes samples from construction until `stop`. */
export class ResourceMonitor {
  rssMb = 0;
  files = 0;
  readonly #startedAt = performance.now();
  readonly #nodes: readonly ChaosNode[];
  readonly #samples = new Map<string, Sample[]>();
  readonly #end = new AbortController();
  readonly #running: Promise<void>;

  constructor(nodes: readonly ChaosNode[]) {
    this.#nodes = nodes;
    for (const { name } of nodes) this.#samples.set(name, []);
    this.#running = this.#run();
  }

  async stop(): Promise<Peaks> {
    this.#end.abort();
    await this.#running;
    return { rssMb: Math.round(this.rssMb), files: this.files };
  }

  /** Describes each node's memory growth, by node name. */
  get memory(): Record<string, string> {
    return Object.fromEntries([...this.#samples].map(([name, all]) => [name, format(growth(all))]));
  }

  /** Describes every limit that was exceeded. */
  get problems(): readonly string[] {
    const problems: string[] = [];
    if (this.rssMb > RSS_MAX_MB) problems.push(`a node used ${Math.round(this.rssMb)} MiB`);
    if (this.files > FILES_MAX) problems.push(`a node had ${this.files} files open`);
    for (const [name, all] of this.#samples) {
      const found = growth(all);
      const isGrown = found.isConclusive && found.toMb - found.fromMb > GROWTH_MAX_MB;
      if (isGrown) problems.push(`the memory of ${name} grows: ${format(found)}`);
    }
    return problems;
  }

  async #run(): Promise<void> {
    const { signal } = this.#end;
    while (!signal.aborted) {
      for (const node of this.#nodes) {
        const resourceUsage = node.resourceUsage();
        if (resourceUsage === null) continue;
        const atMs = performance.now() - this.#startedAt;
        this.#samples.get(node.name)?.push({ atMs, rssMb: resourceUsage.rssMb });
        this.rssMb = Math.max(this.rssMb, resourceUsage.rssMb);
        this.files = Math.max(this.files, resourceUsage.files);
      }
      await sleep(INTERVAL_MS, undefined, { signal }).catch((error: Error) => {
        if (error.name !== "AbortError") throw error;
      });
    }
  }
}

/** A node's median memory use, early and late in the run. */
export interface Growth {
  readonly fromMb: number;
  readonly toMb: number;
  /** Whether the run was long enough to expect no growth. */
  readonly isConclusive: boolean;
}

export function growth(samples: readonly Sample[]): Growth {
  const endMs = samples.at(-1)?.atMs ?? 0;
  const isConclusive = endMs >= FULL_MS + 2 * WINDOW_MS;
  const fromMs = isConclusive ? FULL_MS : 0;
  const forMs = isConclusive ? WINDOW_MS : endMs / 2;
  return {
    fromMb: median(samples, fromMs, fromMs + forMs),
    toMb: median(samples, endMs - forMs, endMs),
    isConclusive,
  };
}

function format({ fromMb, toMb, isConclusive }: Growth): string {
  return `${fromMb} → ${toMb} MiB${isConclusive ? "" : ", in too short a time to judge"}`;
}

function median(samples: readonly Sample[], fromMs: number, toMs: number): number {
  const within = samples.filter(({ atMs }) => atMs >= fromMs && atMs <= toMs);
  const sorted = within.map(({ rssMb }) => rssMb).sort((a, b) => a - b);
  return Math.round(sorted[Math.floor(sorted.length / 2)] ?? 0);
}
