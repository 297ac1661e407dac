/** Network faults: partitions, one-way loss, delays, resets and replayed requests. */
import { STALE_AFTER_MS } from "./application-checks.ts";
import type { ChaosNode } from "./chaos-node.ts";
import type { FaultContext } from "./fault-context.ts";
import type { Nemesis } from "./nemesis.ts";

export const networkNemeses: readonly Nemesis[] = [
  network("isolate one", async (context) => {
    isolate(context, context.random.pick(context.nodes));
    await context.hold(1_000, 2_500);
  }),
  {
    ...network("isolate one for long", async (context) => {
      isolate(context, context.random.pick(context.nodes));
      await context.hold(STALE_AFTER_MS + 8_000, STALE_AFTER_MS + 12_000);
    }),
    isOnce: true,
  },
  network("isolate the leader", async (context) => {
    const leader = await context.leader();
    if (leader !== null) isolate(context, context.node(leader));
    await context.hold(1_000, 2_500);
  }),
  network("cut in halves", async (context) => {
    const shuffled = context.shuffled(context.nodes);
    const half = shuffled.slice(0, Math.floor(shuffled.length / 2));
    const rest = shuffled.filter((node) => !half.includes(node));
    for (const a of half) for (const b of rest) cut(context, a, b);
    await context.hold(1_000, 2_500);
  }),
  network("chain", async (context) => {
    // Each node can reach only its neighbors in the chain.
    const chain = context.shuffled(context.nodes);
    for (const [at, a] of chain.entries()) for (const b of chain.slice(at + 2)) cut(context, a, b);
    await context.hold(1_000, 3_000);
  }),
  network("requests lost one way", async (context) => {
    const [from, ...others] = await leaderFirst(context);
    if (from === undefined) return;
    for (const to of context.random.chance(50) ? others : others.slice(0, 1)) {
      context.proxyOf(to).dropRequests(from.name);
    }
    await context.hold(1_000, 2_500);
  }),
  network("answers lost one way", async (context) => {
    const [to, ...others] = await leaderFirst(context);
    if (to === undefined) return;
    for (const from of others) context.proxyOf(to).dropResponses(from.name);
    await context.hold(1_000, 2_500);
  }),
  network("slow links", async (context) => {
    for (const node of context.nodes) {
      const minMs = context.random.between(0, 40);
      context.proxyOf(node).slowDown({ minMs, maxMs: minMs + context.random.between(0, 80) });
    }
    await context.hold(1_000, 3_000);
  }),
  network("connections reset", async (context) => {
    for (let i = 0; i < 8 && !context.isOver; i++) {
      context.proxyOf(context.random.pick(context.nodes)).reset();
      await context.hold(50, 300);
    }
  }),
  {
    name: "old requests again",
    track: "replay",
    missing: null,
    inject: async (context) => {
      for (let i = 0; i < 15 && !context.isOver; i++) {
        await Promise.all(
          context.replayers.map((replayer) => replayer.replay(context.random.between(1, 8))),
        );
        await context.hold(10, 150);
      }
    },
  },
];

/** Creates a network fault that heals all links when it ends. */
function network(name: string, act: (context: FaultContext) => Promise<void>): Nemesis {
  return {
    name,
    track: "network",
    missing: null,
    inject: async (context) => {
      await act(context);
      context.heal();
    },
  };
}

function cut(context: FaultContext, a: ChaosNode, b: ChaosNode): void {
  context.proxyOf(a).cut(b.name);
  context.proxyOf(b).cut(a.name);
}

function isolate(context: FaultContext, node: ChaosNode): void {
  for (const other of context.nodes) if (other !== node) cut(context, node, other);
}

/** All nodes in random order, with the leader first half of the time. */
async function leaderFirst(context: FaultContext): Promise<readonly ChaosNode[]> {
  const leader = context.random.chance(50) ? await context.leader() : null;
  const shuffled = context.shuffled(context.nodes);
  const first = shuffled.filter(({ name }) => name === leader);
  return [...first, ...shuffled.filter(({ name }) => name !== leader)];
}
