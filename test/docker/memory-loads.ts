/** Loads that fill a cluster to its quota, and then use every other consumer of memory. */
import { randomBytes } from "node:crypto";
import { type ClientRequest, get } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { KV, Watch } from "../../src/etcd/proto/etcd_pb.ts";
import { RpcClient } from "../etcd/api/rpc-client.ts";
import { until } from "../support/until.ts";
import { type LimitedCluster, NODES } from "./limited-cluster.ts";

const CLIENTS = 96;
/** What the quota counts for a key besides its value, rounded up. */
const KEY_BYTES = 140;
const ALL_KEYS = { key: Buffer.from("k"), rangeEnd: Buffer.from("l") };

function times<T>(length: number, make: (at: number) => T): T[] {
  return Array.from({ length }, (_, at) => make(at));
}

/** Each client has its own address, because one address gets only a share of each limit. */
function rpcClient(url: string, client: number): RpcClient {
  return new RpcClient(url, `127.0.0.${2 + client}`);
}

/** Resolves to whether the request succeeded. Nodes may refuse it, or be down. */
async function succeeds(url: string, init: RequestInit = {}): Promise<boolean> {
  try {
    const response = await fetch(url, { ...init, signal: AbortSignal.timeout(30_000) });
    await response.body?.pipeTo(new WritableStream());
    return response.ok;
  } catch {
    return false;
  }
}

export class MemoryLoads {
  readonly #cluster: LimitedCluster;
  readonly #ended = new AbortController();
  readonly #value: Buffer;
  /** Small values are written in transactions, which fill the quota sooner. */
  readonly #batchKeys: number;
  readonly #batches: number;

  constructor(cluster: LimitedCluster, valueBytes: number, quotaBytes: number) {
    this.#cluster = cluster;
    this.#value = Buffer.from(randomBytes(valueBytes / 2).toString("hex"));
    this.#batchKeys = Math.ceil(10_000 / valueBytes);
    this.#batches = Math.floor(quotaBytes / (valueBytes + KEY_BYTES) / this.#batchKeys);
  }

  /** Writes all keys `rounds` times. Half of the clients use gRPC. Refused writes are repeated. */
  async write(rounds: number, nodes: readonly number[] = NODES, clients = CLIENTS): Promise<void> {
    let next = 0;
    const runClient = async (client: number) => {
      const url = this.#cluster.url(nodes[client % nodes.length] ?? 0);
      const rpc = client < clients / 2 ? rpcClient(url, client) : null;
      for (let at = next++; at < rounds * this.#batches; at = next++) {
        const keys = times(this.#batchKeys, (key) => `k${at % this.#batches}/${key}`);
        while (!(await (rpc ? this.#putByGrpc(rpc, keys) : this.#putByHttp(url, keys))))
          await sleep(500, null, { signal: this.#ended.signal });
      }
      rpc?.close();
    };
    await this.#whileRunning(times(clients, runClient));
  }

  /** Sends three writes of `keys` values from each client. Most are refused. */
  async flood(clients: number, keys: number): Promise<void> {
    const runClient = async (client: number) => {
      const names = times(keys, (at) => `k${(client + at) % this.#batches}/0`);
      for (let sent = 0; sent < 3; sent++) await this.#putByHttp(this.#cluster.url(client), names);
    };
    await this.#whileRunning(times(clients, runClient));
  }

  /** Lists all keys from many clients at once, and downloads backups. */
  async read(): Promise<void> {
    const runClient = async (client: number) => {
      const url = this.#cluster.url(client);
      if (client < NODES.length) return succeeds(`${url}/v1/admin/backup`);
      if (client >= CLIENTS / 4) return succeeds(`${url}/v1/kv?prefix=k&limit=1000`);
      return this.canListAll(client);
    };
    await this.#whileRunning(times(CLIENTS, runClient));
  }

  /** Whether the node of this client returns all keys in one response. */
  async canListAll(client: number): Promise<boolean> {
    const rpc = rpcClient(this.#cluster.url(client), client);
    const range = rpc.open(KV.method.range).send(ALL_KEYS);
    // The response is too large for the client to decode.
    range.stream.removeAllListeners("data").resume().end();
    await new Promise((resolve) => range.stream.once("close", resolve));
    rpc.close();
    return range.status?.code === 0;
  }

  /** Opens watches of all keys that are never read. */
  stalledWatches(): Disposable {
    const clients = times(CLIENTS / 4, (client) => rpcClient(this.#cluster.url(client), client));
    const request = { requestUnion: { case: "createRequest", value: ALL_KEYS } } as const;
    for (const rpc of clients) rpc.open(Watch.method.watch).send(request).stream.pause();
    const requests = times(CLIENTS / 4, (client) => this.#watch(client, "k"));
    return {
      [Symbol.dispose]: () => {
        for (const rpc of clients) rpc.close();
        for (const each of requests) each.destroy();
      },
    };
  }

  /** Opens connections with idle watches until the node refuses one, and then closes a few. */
  async crowd(node: number): Promise<Disposable> {
    const requests: ClientRequest[] = [];
    const isAccepted = () =>
      new Promise<boolean>((resolve) => {
        const request = this.#watch(node, `idle${requests.length}`);
        requests.push(request);
        request.on("response", ({ statusCode }) => resolve(statusCode === 200));
        request.on("error", () => resolve(false));
      });
    while ((await Promise.all(times(16, isAccepted))).every(Boolean));
    for (const each of requests.splice(0, CLIENTS)) each.destroy();
    return { [Symbol.dispose]: () => requests.forEach((each) => each.destroy()) };
  }

  /** Stops the clients that still repeat their writes after a failure. */
  [Symbol.dispose](): void {
    this.#ended.abort();
  }

  #watch(node: number, prefix: string): ClientRequest {
    const url = `${this.#cluster.url(node)}/v1/watch?prefix=${prefix}`;
    return get(url, { agent: false }, () => {}).on("error", () => {});
  }

  #putByHttp(url: string, keys: readonly string[]): Promise<boolean> {
    const value = this.#value.toString();
    const body = JSON.stringify({ success: keys.map((key) => ({ put: { key, value } })) });
    const headers = { "content-type": "application/json" };
    return succeeds(`${url}/v1/txn`, { method: "POST", headers, body });
  }

  async #putByGrpc(rpc: RpcClient, keys: readonly string[]): Promise<boolean> {
    const puts = keys.map((key) => ({ key: Buffer.from(key), value: this.#value }));
    const success = puts.map((value) => ({ request: { case: "requestPut", value } as const }));
    return "succeeded" in (await rpc.call(KV.method.txn, { success }));
  }

  /** Waits for the clients, but rejects as soon as a node has ended. */
  async #whileRunning(clients: readonly Promise<unknown>[]): Promise<void> {
    const done = Promise.all(clients);
    for (let isDone = false; !isDone; await this.#cluster.assertRunning())
      isDone = (await Promise.race([done, sleep(2_000)])) !== undefined;
  }
}

/** The steps of the test, in their order. */
export function memorySteps(
  cluster: LimitedCluster,
  loads: MemoryLoads,
): Record<string, () => Promise<void>> {
  const roles = async () => {
    const { leader } = await cluster.status();
    const follower = (leader + 1) % NODES.length;
    return { leader, follower, others: NODES.filter((node) => node !== follower) };
  };
  return {
    fill: () => loads.write(3),
    async crowd() {
      using _watches = loads.stalledWatches();
      using _crowd = await loads.crowd((await roles()).leader);
      await Promise.all([loads.write(2), loads.read()]);
    },
    async pause() {
      const { follower, others } = await roles();
      await cluster.whilePaused(follower, () => loads.write(2, others));
    },
    async restart() {
      for (const node of NODES) await cluster.kill(node);
      for (const node of NODES) await cluster.start(node);
    },
    async rebuild() {
      const { follower, others } = await roles();
      await cluster.kill(follower);
      await cluster.eraseData(follower);
      await cluster.start(follower);
      await loads.write(2, others);
      await cluster.ready();
      await until("the rebuilt node lists all keys", () => loads.canListAll(follower));
    },
  };
}
