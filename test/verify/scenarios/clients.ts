/** Key-value clients for a simulated cluster, which record their history. */
import { must } from "../../../src/lib/assert.ts";
import { byteStringToBytes, byteString } from "../../../src/lib/bytes.ts";
import { encodeCommand } from "../../../src/core/kv/commands/command.ts";
import type { Condition } from "../../../src/core/kv/commands/compare.ts";
import { type Key, keyFromBytes } from "../../../src/core/kv/mvcc/key.ts";
import type { Operation, KeyResult } from "../checker/history.ts";
import type { SimNode } from "../sim/sim-node.ts";
import type { Cluster, SubmitOutcome } from "./harness.ts";

/** How long a client waits before it tries another node. */
const TIMEOUT_MS = 1_000;
const RETRY_MS = 20;
/** Clients work in bursts, which overlap as much as constant load does and cost far less. */
const REST_PERCENT = 10;
const REST_MS = 200;

export interface Load {
  readonly clients: number;
  readonly keys: number;
}

type ClientRequest = Pick<Operation, "client" | "key" | "op" | "in">;
type ClientResponse = Pick<Operation, "outcome" | "out">;

export class Clients {
  readonly operations: Operation[] = [];
  private readonly cluster: Cluster;
  private readonly load: Load;
  private isStopped = true;
  private active = 0;
  private rounds = 0;
  private nextValue = 0;

  constructor(cluster: Cluster, load: Load) {
    this.cluster = cluster;
    this.load = load;
  }

  /** Runs all clients for `ms`, then waits for their requests in flight. */
  work(ms: number): void {
    this.isStopped = false;
    this.rounds += 1;
    for (let client = 0; client < this.load.clients; client++) {
      this.active += 1;
      this.next({ name: `${this.rounds}/${client}`, node: client, version: 0 });
    }
    this.cluster.run(ms);
    this.isStopped = true;
    this.cluster.until(() => this.active === 0, 2 * TIMEOUT_MS);
  }

  /** Writes the key through the client's node, conditionally unless `ifVersion` is null. */
  put(
    client: Client,
    key: string,
    ifVersion: number | null,
    done: (response: ClientResponse) => void,
  ): void {
    const value = `${client.name}:${this.nextValue++}`;
    const conditions: Condition[] =
      ifVersion === null ? [] : [{ target: "version", relation: "=", number: ifVersion }];
    const request: ClientRequest = {
      client: client.name,
      key,
      op: "put",
      in: ifVersion === null ? { value } : { value, ifVersion },
    };
    this.track(request, done, (response) => {
      const command = { type: "put", key: keyFor(key), value: byteStringToBytes(value) } as const;
      const data = encodeCommand({ ...command, conditions, returnPrevious: false });
      const node = this.cluster.node(client.node);
      this.cluster.propose(node, data, (submitted) => response(toResponse(submitted, value)));
    });
  }

  /** Runs a linearizable read on the client's node. */
  get(client: Client, key: string, done: (response: ClientResponse) => void): void {
    const node = this.cluster.node(client.node);
    const failed: ClientResponse = { outcome: "failed" };
    this.track({ client: client.name, key, op: "get", in: {} }, done, (response) => {
      if (!node.isUp) return response(failed);
      node.run(node.generation, () => {
        const life = must(node.life, "the node is not running");
        life.node.readIndex((index) => {
          if (index === null) response(failed);
          else life.node.whenReached(index, () => response(readAt(node, key)));
        });
      });
    });
  }

  private track(
    request: ClientRequest,
    done: (response: ClientResponse) => void,
    begin: (response: (response: ClientResponse) => void) => void,
  ): void {
    const { events } = this.cluster;
    const call = events.now;
    let isFinished = false;
    const finish = (response: ClientResponse) => {
      if (isFinished) return;
      isFinished = true;
      const isKnown = response.outcome !== "unknown";
      this.operations.push({ ...request, ...response, call, return: isKnown ? events.now : null });
      done(response);
    };
    const late: ClientResponse = { outcome: request.op === "get" ? "failed" : "unknown" };
    events.after(TIMEOUT_MS, () => finish(late));
    begin(finish);
  }

  /** Half of the requests are reads. Most writes are conditional on the last version seen. */
  private next(client: Client): void {
    if (this.isStopped) {
      this.active -= 1;
      return;
    }
    const { random, events } = this.cluster;
    const key = `key${random.below(this.load.keys)}`;
    const onResponse = ({ outcome, out }: ClientResponse) => {
      const isServed = outcome === "ok" || outcome === "refused";
      const version = out?.version ?? client.version;
      const node = isServed ? client.node : client.node + 1;
      const go = () => this.next({ ...client, version, node });
      const pauseMs = random.chance(REST_PERCENT) ? random.below(REST_MS) : random.between(1, 5);
      events.after(isServed ? pauseMs : RETRY_MS, go);
    };
    if (random.chance(50)) this.get(client, key, onResponse);
    else this.put(client, key, random.chance(70) ? client.version : null, onResponse);
  }
}

/** A client's name, its current node, and the last version that it saw. */
export interface Client {
  readonly name: string;
  readonly node: number;
  readonly version: number;
}

export function keyFor(text: string): Key {
  return keyFromBytes(byteStringToBytes(text));
}

function toResponse(submitted: SubmitOutcome, value: string): ClientResponse {
  switch (submitted.kind) {
    case "refused":
    case "lost":
      return { outcome: "failed" };
    case "unknown":
      return { outcome: "unknown" };
    case "applied": {
      const { ok, current, revision: storeRevision } = submitted.result;
      const version = current?.version ?? 0;
      if (ok) return { outcome: "ok", out: { version, revision: storeRevision, value } };
      return { outcome: "refused", out: { version } };
    }
  }
}

function readAt(node: SimNode, key: string): ClientResponse {
  const { store } = must(node.life, "the node is not running");
  const found = store.get(keyFor(key));
  const out: KeyResult = {
    version: found?.version ?? 0,
    storeRevision: store.revision,
    value: found === null ? null : byteString(found.value),
    ...(found === null ? {} : { revision: found.modRevision }),
  };
  return { outcome: "ok", out };
}
