/** Node faults: kills, pauses, power cuts and disk failures. */
import { canInject, FaultInjector } from "../../integration/fault-injector.ts";
import type { ChaosNode } from "./chaos-node.ts";
import type { FaultContext } from "./fault-context.ts";
import type { Nemesis } from "./nemesis.ts";

/** `volumesMissing` says why the nodes have no volumes of their own, or is null if they do. */
export function nodeNemeses(volumesMissing: string | null): readonly Nemesis[] {
  const straceMissing = canInject() ? null : "no strace, or it may not look into other processes";
  return [
    ...processNemeses,
    onVolumes("power cut of one", 1, volumesMissing),
    onVolumes("power cut of several", 2, volumesMissing),
    onVolumes("power cut of all", Number.POSITIVE_INFINITY, volumesMissing),
    injected("slow fsync", straceMissing, (context) => {
      const effect = `delay_enter=${context.random.between(20, 150)}000`;
      return { effect, holdMs: [1_000, 3_000] };
    }),
    injected("hung fsync", straceMissing, () => {
      return { effect: "delay_enter=20000000", holdMs: [1_500, 3_000] };
    }),
    injected("failed fsync", straceMissing, () => ({ effect: "error=EIO", holdMs: [200, 800] })),
  ];
}

const processNemeses: readonly Nemesis[] = [
  onNodes("kill one", (context) => context.withNodes(1, "any", (nodes) => killFor(context, nodes))),
  onNodes("kill the leader", (context) =>
    context.withNodes(1, "leader", (nodes) => killFor(context, nodes)),
  ),
  onNodes("kill several", (context) =>
    context.withNodes(Math.ceil(context.nodes.length / 2), "leader", (nodes) =>
      killFor(context, nodes),
    ),
  ),
  onNodes("kill all", (context) =>
    context.withNodes(context.nodes.length, "any", (nodes) => killFor(context, nodes)),
  ),
  onNodes("disk full", (context) =>
    context.withNodes(1, "leader", (nodes) => fillFor(context, nodes)),
  ),
  onNodes("all disks full", (context) =>
    context.withNodes(context.nodes.length, "any", (nodes) => fillFor(context, nodes)),
  ),
  onNodes("pause one", (context) =>
    context.withNodes(1, "any", (nodes) => pauseFor(context, nodes)),
  ),
  onNodes("pause the leader", (context) =>
    context.withNodes(1, "leader", (nodes) => pauseFor(context, nodes)),
  ),
  onNodes("pause several", (context) =>
    context.withNodes(Math.ceil(context.nodes.length / 2), "any", (nodes) =>
      pauseFor(context, nodes),
    ),
  ),
];

function onNodes(name: string, inject: (context: FaultContext) => Promise<void>): Nemesis {
  return { name, track: "node", missing: null, inject };
}

async function killFor(context: FaultContext, nodes: readonly ChaosNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.kill()));
  await rejoin(context, nodes);
}

/** Restarts the nodes in turn. Sometimes it does not wait, so that a fault can hit a startup. */
async function rejoin(context: FaultContext, nodes: readonly ChaosNode[]): Promise<void> {
  for (const node of nodes) {
    await context.hold(0, 400);
    node.start();
  }
  if (context.random.chance(75)) await Promise.all(nodes.map((node) => node.rejoin()));
}

async function pauseFor(context: FaultContext, nodes: readonly ChaosNode[]): Promise<void> {
  for (const node of nodes) node.pause();
  await context.hold(200, 2_000);
  for (const node of nodes) node.resume();
}

/** A node must survive a full disk, and recover without intervention. */
async function fillFor(context: FaultContext, nodes: readonly ChaosNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.fillDisk()));
  await context.hold(500, 4_000);
  for (const node of nodes) node.freeSpace();
}

function onVolumes(name: string, count: number, missing: string | null): Nemesis {
  const inject = (context: FaultContext) =>
    context.withNodes(Math.min(count, context.nodes.length), "leader", async (nodes) => {
      await Promise.all(nodes.map((node) => node.cutPower()));
      await rejoin(context, nodes);
    });
  return { name, track: "node", missing, inject };
}

interface Injection {
  readonly effect: string;
  readonly holdMs: readonly [number, number];
}

/** Creates a fault that tampers with one node's fsync calls. */
function injected(
  name: string,
  missing: string | null,
  choose: (context: FaultContext) => Injection,
): Nemesis {
  const inject = (context: FaultContext) =>
    context.withNodes(1, context.random.chance(50) ? "leader" : "any", async ([node]) => {
      if (node === undefined) return;
      await node.waitUntilResponsive();
      const { effect, holdMs } = choose(context);
      node.expectDiskFailure();
      const injector = await FaultInjector.attach(node.pid, effect);
      await context.hold(...holdMs);
      await injector.detach();
      await node.healDisk();
    });
  return { name, track: "node", missing, inject };
}
