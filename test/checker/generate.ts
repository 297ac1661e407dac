/** Generates valid histories by running random requests on a sequential reference store. */
import type { Prng } from "../support/prng.ts";
import type { AnyOperation } from "./history.ts";
import { TrueStore } from "./true-store.ts";
import { drawWish, type Wish } from "./wishes.ts";

export interface Shape {
  readonly operations: number;
  readonly clients: number;
  /** The number of key groups, and of keys in each. A multi-key operation stays in one group. */
  readonly groups: number;
  readonly keys: number;
  /** The percentage of operations that use several keys. */
  readonly joinedPercent: number;
  /** The percentage of writes whose outcome is unknown. */
  readonly unknownPercent: number;
}

/** The shortest and longest time from the call of a put to the expiry of its lease. */
const LEASE_MIN = 15;
const LEASE_MAX = 60;
/** How long after its client gave up a write of unknown outcome may still take effect. */
const LATE_MAX = 100;
const FRACTIONS = 1_000_000;

interface Draft {
  readonly asked: Pick<AnyOperation, "client" | "call" | "return">;
  readonly wish: Wish;
  readonly effect: number;
  /** The client gets no response. */
  readonly isUnknown: boolean;
  /** The operation never takes effect. */
  readonly isLost: boolean;
}

/** Each operation takes effect at one moment between its call and its return. */
export function generate(random: Prng, shape: Shape): AnyOperation[] {
  const drafts = draw(random, shape);
  const store = new TrueStore();
  const done = new Map<Draft, AnyOperation>();
  for (const draft of [...drafts].sort((a, b) => a.effect - b.effect)) {
    const answer = draft.isLost ? null : store.carryOut(draft.wish);
    const ending = draft.isUnknown || answer === null ? { outcome: "unknown" } : answer;
    done.set(draft, { ...draft.asked, ...draft.wish, ...ending } as AnyOperation);
  }
  return drafts.map((draft) => done.get(draft) as AnyOperation);
}

function draw(random: Prng, shape: Shape): Draft[] {
  const clocks = Array.from({ length: shape.clients }, () => random.below(10));
  return Array.from({ length: shape.operations }, (_, at) => {
    const client = random.below(shape.clients);
    const call = (clocks[client] ?? 0) + random.below(8);
    const end = call + 1 + random.below(20);
    clocks[client] = end + 1;
    const wish = drawWish(random, shape, at);
    const isRead = wish.op === "get" || wish.op === "range";
    const isUnknown = !isRead && random.chance(shape.unknownPercent);
    const name = isUnknown ? `c${client}/${at}` : `c${client}`;
    const asked = { client: name, call, return: isUnknown ? null : end };
    const effect = momentIn(random, call, isUnknown ? end + LATE_MAX : end);
    const draft = { asked, wish, effect, isUnknown, isLost: isUnknown && random.chance(50) };
    return [draft, ...leasesOf(wish).map((lease) => drawExpire(random, lease, call))];
  }).flat();
}

function drawExpire(random: Prng, lease: string, from: number): Draft {
  const call = from + LEASE_MIN;
  return {
    asked: { client: `lease ${lease}`, call, return: null },
    wish: { op: "expire", in: { lease } },
    effect: momentIn(random, call, from + LEASE_MAX),
    isUnknown: true,
    isLost: random.chance(20),
  };
}

function leasesOf(wish: Wish): readonly string[] {
  if (wish.op === "put") return wish.in.lease === undefined ? [] : [wish.in.lease];
  if (wish.op !== "txn") return [];
  const leases = wish.in.success.map((step) => (step.op === "put" ? step.lease : undefined));
  return [...new Set(leases.filter((lease) => lease !== undefined))];
}

function momentIn(random: Prng, from: number, to: number): number {
  return from + ((to - from) * random.below(FRACTIONS + 1)) / FRACTIONS;
}
