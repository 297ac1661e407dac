/** Generates valid histories by running random requests on a sequential reference store. */
import type { Prng } from "../../support/prng.ts";
import type { AnyOperation } from "./history.ts";
import { ReferenceStore } from "./reference-store.ts";
import { randomRequest, type OperationRequest } from "./random-requests.ts";

export interface HistoryShape {
  readonly operations: number;
  readonly clients: number;
  /** The number of key groups, and of keys in each. A multi-key operation stays in one group. */
  readonly groups: number;
  readonly keys: number;
  /** The percentage of operations that use several keys. */
  readonly multiKeyPercent: number;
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
  readonly base: Pick<AnyOperation, "client" | "call" | "return">;
  readonly request: OperationRequest;
  readonly effect: number;
  /** The client gets no response. */
  readonly isUnknown: boolean;
  /** The operation never takes effect. */
  readonly isLost: boolean;
}

/** Each operation takes effect at one moment between its call and its return. */
export function generate(random: Prng, shape: HistoryShape): AnyOperation[] {
  const drafts = randomDrafts(random, shape);
  const store = new ReferenceStore();
  const done = new Map<Draft, AnyOperation>();
  for (const draft of [...drafts].sort((a, b) => a.effect - b.effect)) {
    const response = draft.isLost ? null : store.execute(draft.request);
    const ending = draft.isUnknown || response === null ? { outcome: "unknown" } : response;
    done.set(draft, { ...draft.base, ...draft.request, ...ending } as AnyOperation);
  }
  return drafts.map((draft) => done.get(draft) as AnyOperation);
}

function randomDrafts(random: Prng, shape: HistoryShape): Draft[] {
  const clocks = Array.from({ length: shape.clients }, () => random.below(10));
  return Array.from({ length: shape.operations }, (_, at) => {
    const client = random.below(shape.clients);
    const call = (clocks[client] ?? 0) + random.below(8);
    const end = call + 1 + random.below(20);
    clocks[client] = end + 1;
    const request = randomRequest(random, shape, at);
    const isRead = request.op === "get" || request.op === "range";
    const isUnknown = !isRead && random.chance(shape.unknownPercent);
    const name = isUnknown ? `c${client}/${at}` : `c${client}`;
    const base = { client: name, call, return: isUnknown ? null : end };
    const effect = randomTime(random, call, isUnknown ? end + LATE_MAX : end);
    const draft = { base, request, effect, isUnknown, isLost: isUnknown && random.chance(50) };
    return [draft, ...leasesOf(request).map((lease) => randomExpiry(random, lease, call))];
  }).flat();
}

function randomExpiry(random: Prng, lease: string, from: number): Draft {
  const call = from + LEASE_MIN;
  return {
    base: { client: `lease ${lease}`, call, return: null },
    request: { op: "expire", in: { lease } },
    effect: randomTime(random, call, from + LEASE_MAX),
    isUnknown: true,
    isLost: random.chance(20),
  };
}

function leasesOf(request: OperationRequest): readonly string[] {
  if (request.op === "put") return request.in.lease === undefined ? [] : [request.in.lease];
  if (request.op !== "txn") return [];
  const leases = request.in.success.map((step) => (step.op === "put" ? step.lease : undefined));
  return [...new Set(leases.filter((lease) => lease !== undefined))];
}

function randomTime(random: Prng, from: number, to: number): number {
  return from + ((to - from) * random.below(FRACTIONS + 1)) / FRACTIONS;
}
