/** Overloads a node with bursts of writes. Rejected writes must not be applied. */
import type { Prng } from "../../support/prng.ts";
import type { Clients } from "./clients.ts";
import type { EventQueue } from "./events.ts";
import type { SimNode } from "./sim-node.ts";

export interface FloodsDeps {
  readonly events: EventQueue;
  readonly random: Prng;
  readonly nodes: readonly SimNode[];
  readonly clients: Clients;
}

/** The percentage of runs with floods. Floods make a run slower. */
const PERCENT = 30;
const COUNT = 3;
const PAUSE_MS_MAX = 4_000;
/** Exceeds a simulated node's limit on in-flight writes. */
const WRITES = 130;

export function startFloods({ events, random, nodes, clients }: FloodsDeps): void {
  if (!random.chance(PERCENT)) return;
  for (let i = 0; i < COUNT; i++) {
    events.after(random.between(1, PAUSE_MS_MAX), () => clients.flood(random.pick(nodes), WRITES));
  }
}
