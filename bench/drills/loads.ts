/** The steady loads of the drills: one for each way in which a client reaches the cluster. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { request } from "undici";
import { QuorateClient } from "../../src/client/index.ts";
import { type ProxyName, startProxy } from "../../test/support/example-proxy.ts";
import { KEY } from "../etcd/cluster.ts";
import { programOf } from "../etcd/programs.ts";
import type { Outcome } from "./report.ts";

/** Each load starts this many reads and as many writes, whether or not earlier ones have ended. */
const PER_SECOND = 25;
/** The default of Quorate's client and of etcdctl. */
const TIMEOUT_MS = 5_000;

/** Starts no more requests, waits for the running ones, and returns the outcomes of all. */
export type StopLoad = () => Promise<readonly Outcome[]>;
export type Load = (urls: readonly string[]) => Promise<StopLoad>;
type Send = () => Promise<unknown>;

async function outcomeOf(kind: Outcome["kind"], send: Send): Promise<Outcome> {
  const error = await send().then(() => null, String);
  return { kind, at: Date.now(), error };
}

function steady(read: Send, write: Send): StopLoad {
  const outcomes: Promise<Outcome>[] = [];
  const timer = setInterval(() => {
    outcomes.push(outcomeOf("write", write), outcomeOf("read", read));
  }, 1_000 / PER_SECOND);
  return () => {
    clearInterval(timer);
    return Promise.all(outcomes);
  };
}

/** Quorate's client, which also holds a lock. */
export const clientLoad: Load = async (endpoints) => {
  const client = new QuorateClient({ endpoints });
  const lock = await client.lock("drill");
  const stop = steady(
    () => client.get(KEY),
    () => client.put(KEY, "value"),
  );
  const checkLock = async (): Promise<void> => {
    lock.throwIfLost();
    const { succeeded } = await client.txn({ compare: [lock.guard] });
    if (!succeeded) throw new Error("the cluster has released the lock");
  };
  return async () => {
    const outcomes = [...(await stop()), await outcomeOf("lock", checkLock)];
    await client.close();
    return outcomes;
  };
};

/** An HTTP client without retries. It alternates PUT and POST, which proxies treat differently. */
export function proxyLoad(name: ProxyName): Load {
  return async (urls) => {
    const proxy = await startProxy(name, urls);
    const send = async (method: string, body: string | null): Promise<void> => {
      const signal = AbortSignal.timeout(TIMEOUT_MS);
      const headers = { "content-type": "application/json" };
      const response = await request(`${proxy.url}/keys/${KEY}/`, {
        method,
        headers,
        body,
        signal,
      });
      await response.body.text();
      if (response.statusCode >= 300) throw new Error(`status ${response.statusCode}`);
    };
    let writes = 0;
    const stop = steady(
      () => send("GET", null),
      () => send(writes++ % 2 === 0 ? "PUT" : "POST", '{"value":"value"}'),
    );
    return async () => {
      const outcomes = await stop();
      await proxy[Symbol.asyncDispose]();
      return outcomes;
    };
  };
}

/** Starts a load of etcd/load/drills.go, which uses etcd's official client. */
export function startGoLoad(
  work: "steady" | "crowd" | "burst" | "trickle" | "hold-leases",
  urls: readonly string[],
  count: number,
): StopLoad {
  const flags = [`--endpoints=${urls.join()}`, `--clients=${count}`, `--duration=${TIMEOUT_MS}ms`];
  const child = spawn(programOf("load"), [...flags, work], { stdio: ["pipe", "pipe", "inherit"] });
  const ended = Promise.all([text(child.stdout), once(child, "exit")]);
  return async () => {
    child.stdin.destroy();
    const [output, [code]] = await ended;
    if (code !== 0) throw new Error(`the load ${work} exited with ${code}`);
    const lines = output.trim().split("\n");
    return lines.map((line) => JSON.parse(line) as Outcome);
  };
}

export const etcdLoad: Load = async (urls) => startGoLoad("steady", urls, PER_SECOND);
