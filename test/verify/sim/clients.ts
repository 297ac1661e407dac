/** Simulated clients, and the history of their requests and responses. */
import type { Prng } from "../../support/prng.ts";
import type { AnyOperation, ExpireOperation } from "../checker/history.ts";
import { callWithTimeout } from "../../../src/net/request/call.ts";
import { isSupportedByEtcd, sendEtcdRequest } from "./etcd-requests.ts";
import type { EventQueue } from "./events.ts";
import type { SwarmOptions } from "./options.ts";
import { type RequestResult, sendRequest } from "./requests.ts";
import type { SimNode } from "./sim-node.ts";
import type { SimServices } from "./sim-service.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";
import { ttlOf, type KeyGroup, type ClientRequest, Workload } from "./workload.ts";

/** Request timeouts for the service. The client's own timeout, below, covers a dead node. */
const TIMEOUTS_MS = [200, 1_000, 2_000];
const CLIENT_TIMEOUT_MS = 2_500;
/** Linearizability checking gets slower with more operations and unknown outcomes per key. */
const KEY_OPERATIONS_MAX = 150;
const KEY_UNKNOWN_MAX = 5;
/** The maximum number of attempts for a request with an idempotency key. */
const ATTEMPTS_MAX = 4;
/** The fastest clock rate of any node. Clocks also round to whole milliseconds. */
const RATE_MAX = 1.25;
const CLOCK_STEP_MS = 2;

export interface ClientsDeps {
  readonly events: EventQueue;
  readonly random: Prng;
  readonly nodes: readonly SimNode[];
  readonly services: SimServices;
  readonly options: SwarmOptions;
  readonly sometimes: RareStateCounter;
  readonly trace: (line: string) => void;
}

/** A request with its client, target node and optional idempotency key. */
interface ClientCall {
  readonly client: string;
  readonly node: SimNode;
  readonly request: ClientRequest;
  readonly idempotencyKey: string | null;
  /** A probe has the longest timeout, and never reads by the leader's lease. */
  readonly isProbe?: boolean;
}

export class Clients {
  private readonly ended: AnyOperation[] = [];
  /** In-flight operations, which may still take effect. */
  private readonly open = new Set<AnyOperation>();
  private readonly deps: ClientsDeps;
  private readonly workload: Workload;
  /** The key groups in use. `used` also includes retired groups. */
  private readonly keys: KeyGroup[];
  private readonly used: KeyGroup[] = [];
  private clients = 0;
  private requests = 0;
  /** The highest revision in any response. */
  private newest = 1;
  private isStopped = false;

  constructor(deps: ClientsDeps) {
    this.deps = deps;
    this.workload = new Workload(deps.random);
    this.keys = Array.from({ length: deps.options.keys }, () => this.newKeys());
    this.start();
  }

  start(): void {
    this.isStopped = false;
    for (let i = 0; i < this.deps.options.clients; i++) this.later(this.newClient());
  }

  /** All operations, completed or in flight. */
  get operations(): readonly AnyOperation[] {
    return [...this.ended, ...this.open];
  }

  /** Stops sending new requests. */
  stop(): void {
    this.isStopped = true;
  }

  /** Sends `count` concurrent writes, each to a different key. */
  flood(node: SimNode, count: number): void {
    for (let i = 0; i < count; i++) {
      const { names, prefix } = this.newKeys();
      const request: ClientRequest = { op: "put", key: names[0] ?? prefix, in: { value: "flood" } };
      this.sendAndRecord(
        { client: this.newClient(), node, request, idempotencyKey: null },
        (ending) => {
          this.recordRareStates(request, ending, false);
        },
      );
    }
  }

  /** Sends one write or linearizable read to the node, without a retry. */
  probe(node: SimNode, op: "put" | "get", done: (isOk: boolean) => void): void {
    const client = this.newClient();
    // A new key needs space, and a key of the other clients exposes a stale read.
    const [key] = (op === "put" ? this.newKeys() : this.nextKeys()).names;
    const request = { op, key, in: op === "put" ? { value: "probe" } : {} } as ClientRequest;
    const call = { client, node, request, idempotencyKey: null, isProbe: true };
    this.sendAndRecord(call, ({ outcome }) => done(outcome === "ok"));
  }

  /** Reads every key ever used from this node, and retries each read until it succeeds. */
  readAll(node: SimNode, done: () => void): void {
    const left = this.used.map(({ names, prefix, counter }): ClientRequest => {
      if (counter === null) return { op: "get", key: names[0] ?? prefix, in: {} };
      return { op: "range", in: { prefix } };
    });
    const client = this.newClient();
    const next = () => {
      const request = left[0];
      if (request === undefined) return done();
      this.sendAndRecord({ client, node, request, idempotencyKey: null }, ({ outcome }) => {
        if (outcome === "ok") left.shift();
        next();
      });
    };
    next();
  }

  private newClient(): string {
    this.clients += 1;
    return String(this.clients);
  }

  private newKeys(): KeyGroup {
    const name = `key${this.used.length}`;
    const isPlain = this.deps.options.wholeApiPercent === 0;
    const counts = { told: new Map(), operations: 0, unknown: 0 };
    const keys: KeyGroup = isPlain
      ? { names: [name], counter: null, prefix: name, ...counts }
      : {
          names: [`${name}/a`, `${name}/b`],
          counter: `${name}/n`,
          prefix: `${name}/`,
          ...counts,
        };
    this.used.push(keys);
    return keys;
  }

  private later(client: string): void {
    const { events, random, options } = this.deps;
    events.after(random.between(1, options.clientPauseMaxMs), () => {
      if (!this.isStopped) this.act(client);
    });
  }

  private act(client: string): void {
    const { random, nodes, options } = this.deps;
    const keys = this.nextKeys();
    const { wholeApiPercent } = options;
    const isPlain = wholeApiPercent === 0 || !random.chance(wholeApiPercent);
    const request = isPlain ? this.workload.plain(keys) : this.workload.other(keys, this.newest);
    const idempotencyKey = isPlain || !random.chance(40) ? null : `client-${++this.requests}`;
    const termBefore = this.newestTerm();
    this.sendAndRecord({ client, node: random.pick(nodes), request, idempotencyKey }, (ending) => {
      this.recordResponse(keys, request, ending);
      this.recordRareStates(request, ending, this.newestTerm() > termBefore);
      // A request with an unknown outcome may still be in flight, so continue as a new client.
      this.later(ending.outcome === "unknown" ? this.newClient() : client);
    });
  }

  private recordResponse(
    keys: KeyGroup,
    request: ClientRequest,
    { outcome, out }: RequestResult,
  ): void {
    if (outcome === "unknown") keys.unknown += 1;
    if (out === undefined) return;
    if ("version" in out) {
      if ("key" in request) keys.told.set(request.key, { value: request.in.value, ...out });
      this.newest = Math.max(this.newest, out.storeRevision ?? 0);
    } else if ("succeeded" in out) {
      this.newest = Math.max(this.newest, out.revision ?? 0);
    } else {
      for (const item of out.items) keys.told.set(item.key, item);
      this.newest = Math.max(this.newest, out.storeRevision ?? 0);
    }
  }

  private recordRareStates(
    request: ClientRequest,
    { outcome, code }: RequestResult,
    isOtherTerm: boolean,
  ): void {
    const { sometimes } = this.deps;
    const isPast = request.op === "range" && request.in.at !== undefined;
    if (isPast && outcome === "ok") sometimes.saw("a list was read at a past revision");
    if (code === "REVISION_COMPACTED") sometimes.saw("a list at a compacted revision was refused");
    if (outcome === "refused") sometimes.saw("a condition failed");
    const kind = isRead(request) ? "read" : "write";
    if (outcome === "ok" && isOtherTerm) {
      sometimes.saw(`a ${kind} spanned a leader change`);
    }
    if (kind === "read") return;
    if (outcome === "failed") sometimes.saw("a write was reported as not applied");
    if (outcome === "unknown") sometimes.saw("a write had an unknown outcome");
  }

  private newestTerm(): number {
    return Math.max(...this.deps.nodes.map(({ life }) => life?.raft.core.term ?? 0));
  }

  private nextKeys(): KeyGroup {
    const at = this.deps.random.below(this.keys.length);
    let keys = this.keys[at] as KeyGroup;
    if (keys.operations >= KEY_OPERATIONS_MAX || keys.unknown >= KEY_UNKNOWN_MAX) {
      keys = this.newKeys();
      this.keys[at] = keys;
    }
    keys.operations += 1;
    return keys;
  }

  /** Calls `done` exactly once, on a response or on the client's timeout. */
  private sendAndRecord(clientCall: ClientCall, done: (ending: RequestResult) => void): void {
    const { events, trace, sometimes } = this.deps;
    const { client, node, request } = clientCall;
    const call = events.now;
    const asked: AnyOperation = { client, ...request, call, return: null, outcome: "unknown" };
    this.open.add(asked);
    this.expireLater(request);
    this.attempt(clientCall, ATTEMPTS_MAX, (ending) => {
      this.open.delete(asked);
      const { outcome, out, code } = ending;
      // With an idempotency key, OVERLOADED can also mean that the response cache is full.
      if (code === "OVERLOADED" && clientCall.idempotencyKey === null) {
        sometimes.saw("a write was refused as busy");
      }
      const told = out === undefined ? { outcome } : { outcome, out };
      const end = outcome === "unknown" ? null : events.now;
      this.ended.push({ ...asked, ...told, return: end } as AnyOperation);
      trace(`client ${client} ${describe(request)} at ${node.id}: ${JSON.stringify(told)}`);
      done(ending);
    });
  }

  /** Retries an unknown outcome on a random node if the request has an idempotency key. */
  private attempt(
    clientCall: ClientCall,
    attempts: number,
    done: (ending: RequestResult) => void,
  ): void {
    const { events, random, nodes } = this.deps;
    this.sendOnce(clientCall, (ending) => {
      const { outcome } = ending;
      const isOpen = outcome === "unknown" && clientCall.idempotencyKey !== null;
      if (!isOpen || attempts <= 1) return done(ending);
      events.after(random.between(1, 200), () => {
        this.attempt({ ...clientCall, node: random.pick(nodes) }, attempts - 1, (later) => {
          // A failed retry does not prove that the earlier attempt failed.
          done(later.outcome === "failed" ? { outcome: "unknown" } : later);
        });
      });
    });
  }

  private sendOnce(clientCall: ClientCall, done: (ending: RequestResult) => void): void {
    const { client, node, request, idempotencyKey, isProbe } = clientCall;
    const { events, services, random, options } = this.deps;
    let isOver = false;
    const end = (ending: RequestResult) => {
      if (isOver) return;
      isOver = true;
      done(ending);
    };
    events.after(CLIENT_TIMEOUT_MS, () => end({ outcome: isRead(request) ? "failed" : "unknown" }));
    if (!node.isUp) return events.after(1, () => end({ outcome: "failed" }));
    node.run(node.generation, () => {
      const service = services.serviceOf(node);
      if (service === null) return;
      services.hasSettled = true;
      const timeoutMs = isProbe ? Math.max(...TIMEOUTS_MS) : random.pick(TIMEOUTS_MS);
      const isLeased = !isProbe && options.leaseMs > 0 && random.chance(70);
      const consistency = isLeased ? "lease" : "linearizable";
      const call = { ...callWithTimeout(timeoutMs, services.clockOf(node)), idempotencyKey };
      const reading = { consistency, maxStaleMs: null, minRevision: null } as const;
      // Even-numbered clients use the etcd API when it supports the request.
      const isPlain = idempotencyKey === null && !isLeased;
      if (isPlain && Number(client) % 2 === 0 && isSupportedByEtcd(request)) {
        void sendEtcdRequest(service, request, call).then(end);
      } else void sendRequest(service, request, { ...call, ...reading }).then(end);
    });
  }

  /** Records that a key with a TTL may expire at any time after its TTL has elapsed. */
  private expireLater(request: ClientRequest): void {
    const lease = request.op === "put" ? request.in.lease : undefined;
    if (lease === undefined) return;
    const call = this.deps.events.now + ttlOf(lease) / RATE_MAX - CLOCK_STEP_MS;
    const client = `lease ${lease}`;
    const expire = { client, call, return: null, outcome: "unknown" } as const;
    this.ended.push({ ...expire, op: "expire", in: { lease } } satisfies ExpireOperation);
  }
}

function isRead({ op }: ClientRequest): boolean {
  return op === "get" || op === "range";
}

function describe(request: ClientRequest): string {
  if (request.op === "txn" || request.op === "range")
    return `${request.op} ${JSON.stringify(request.in)}`;
  const { op, key, in: input } = request;
  const what = input.value === undefined ? "" : ` ${input.value.replace(/x+$/, "…")}`;
  return `${op} ${key}${what}${input.ifVersion === undefined ? "" : ` if ${input.ifVersion}`}`;
}
