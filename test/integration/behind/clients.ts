/**
 * The columns of the table. Each client starts to wait at the victim, and returns `change`, which
 * makes the awaited change at a healthy member, and `outcome`, which is null while it still waits.
 */
import { QuorateClient } from "../../../src/client/index.ts";
import { Election } from "../../../src/etcd/proto/election_pb.ts";
import { Watch } from "../../../src/etcd/proto/etcd_pb.ts";
import { Lock } from "../../../src/etcd/proto/lock_pb.ts";
import { Code } from "../../../src/net/grpc/status.ts";
import { CliProcess } from "../../cli/run.ts";
import { RpcClient } from "../../etcd/api/rpc-client.ts";
import { call } from "../../support/client.ts";
import { until } from "../../support/until.ts";

export const CHANGE = "the change";
export const RETRYABLE = "a retryable error";
const VALUES = ["before", "between", "after"];
const REQUIRE_LEADER = { hasleader: "true" };
const HOUR_MS = 3_600_000;

/** Creates a key. Its `change` writes it twice, so that a client can miss an event. */
async function keyToChange({ healthy }, key) {
  const { revision } = await healthy.put(key, VALUES[0]);
  const change = async () => {
    for (const value of VALUES.slice(1)) await healthy.put(key, value);
  };
  return { revision, change };
}

function outcomeOf({ status, body }) {
  if (status === 200) return CHANGE;
  return status > 500 && body.retryable ? RETRYABLE : `status ${status} ${body.code ?? ""}`;
}

/** A closed connection counts as a retryable error. */
function pendingRequest({ victim }, path, options = {}) {
  let outcome = null;
  call(`${victim.url}${path}`, { ...options, timeoutMs: HOUR_MS }).then(
    (reply) => (outcome = outcomeOf(reply)),
    () => (outcome = RETRYABLE),
  );
  return () => outcome;
}

async function longPoll(cluster, key, path) {
  const { revision, change } = await keyToChange(cluster, key);
  const { service } = cluster.victim.parts;
  const watch = service.watch.bind(service);
  // A spy would lose its calls whenever a concurrent test starts.
  let isWaiting = false;
  service.watch = (request, ...rest) => {
    isWaiting ||= key.startsWith(request.selection.key);
    return watch(request, ...rest);
  };
  const outcome = pendingRequest(cluster, `${path}since=${revision}&wait=60s`);
  await until("the poll waits", () => {
    if (outcome() !== null) throw new Error(`the poll has ended early, with ${outcome()}`);
    return isWaiting;
  });
  return { change, outcome };
}

function pendingRpc({ victim, defer }, method, { request, headers, changeAt }) {
  const client = new RpcClient(victim.url);
  defer(() => client.close());
  const rpc = client.open(method, headers).send(request);
  rpc.stream.end();
  const outcome = () => {
    if (rpc.received.length > changeAt) return CHANGE;
    if (rpc.status === null) return rpc.stream.destroyed ? RETRYABLE : null;
    return rpc.status.code === Code.unavailable ? RETRYABLE : rpc.status.message;
  };
  return { rpc, outcome };
}

export async function etcdWatch(cluster, key, headers) {
  const { revision, change } = await keyToChange(cluster, key);
  const value = { key: Buffer.from(key), startRevision: BigInt(revision + 1) };
  const request = { requestUnion: { case: "createRequest", value } };
  const watch = pendingRpc(cluster, Watch.method.watch, { request, headers, changeAt: 1 });
  await watch.rpc.response(0);
  return { change, outcome: watch.outcome };
}

async function lease({ v3 }) {
  return (await v3("lease/grant", { TTL: 3_600 })).ID;
}

function untilQueued({ victim }, prefix) {
  const { queues } = victim.parts.service.locks;
  return until(`a waiter is in ${prefix}`, () => queues.at(prefix).count === 2);
}

async function heldLock({ healthy }, name) {
  const lock = await healthy.lock(name, { ttlMs: HOUR_MS });
  const { key } = lock.guard;
  return { prefix: key.slice(0, key.lastIndexOf("/") + 1), change: () => lock.release() };
}

async function etcdWaiter(cluster, name, { method, headers }) {
  const held = await cluster.v3("lock/lock", { name: btoa(name), lease: await lease(cluster) });
  const request = { name: Buffer.from(name), lease: BigInt(await lease(cluster)) };
  const { outcome } = pendingRpc(cluster, method, { request, headers, changeAt: 0 });
  await untilQueued(cluster, `${name}/`);
  return { change: () => cluster.v3("lock/unlock", { key: held.key }), outcome };
}

async function etcdObserver(cluster, name, headers) {
  const campaign = { name: btoa(name), lease: await lease(cluster) };
  const { leader } = await cluster.v3("election/campaign", campaign);
  const options = { request: { name: Buffer.from(name) }, headers, changeAt: 1 };
  const { rpc, outcome } = pendingRpc(cluster, Election.method.observe, options);
  await rpc.response(0);
  return { change: () => cluster.v3("election/proclaim", { leader, value: "eA==" }), outcome };
}

/** As in etcd, these keep waiting while their member knows no leader. */
export const PATIENT_CLIENTS = {
  "etcd's lock waiter": (cluster) => etcdWaiter(cluster, "job", { method: Lock.method.lock }),
  "etcd's candidate": (cluster) =>
    etcdWaiter(cluster, "post", { method: Election.method.campaign }),
  "etcd's election observer": (cluster) => etcdObserver(cluster, "vote"),
};

/** These clients know only the victim. */
export const CLIENTS_OF_ONE = {
  ...PATIENT_CLIENTS,

  async "an event stream"(cluster) {
    const { change } = await keyToChange(cluster, "sse");
    const { body } = await fetch(`${cluster.victim.url}/v1/watch?key=sse`);
    let [text, isClosed] = ["", false];
    const sink = new WritableStream({ write: (bytes) => void (text += Buffer.from(bytes)) });
    body.pipeTo(sink).catch(() => (isClosed = true));
    const outcome = () => {
      if (text.includes('"after"')) return CHANGE;
      return isClosed || /NO_LEADER|SHUTTING_DOWN/.test(text) ? RETRYABLE : null;
    };
    return { change, outcome };
  },

  "a long poll of a key": (cluster) => longPoll(cluster, "poll", "/v1/kv/poll?"),

  "a long poll of a prefix": (cluster) => longPoll(cluster, "list/a", "/v1/kv?prefix=list/&"),

  "etcd's watch": (cluster) => etcdWatch(cluster, "grpc", REQUIRE_LEADER),

  async "a lock waiter"(cluster) {
    const { prefix, change } = await heldLock(cluster, "http");
    const body = { owner: "waiter", ttl: 60, wait: 60 };
    const outcome = pendingRequest(cluster, "/v1/locks/http", { method: "POST", body });
    await untilQueued(cluster, prefix);
    return { change, outcome };
  },

  "etcd's lock waiter that requires a leader": (cluster) =>
    etcdWaiter(cluster, "led-job", { method: Lock.method.lock, headers: REQUIRE_LEADER }),

  "etcd's election observer that requires a leader": (cluster) =>
    etcdObserver(cluster, "led-vote", REQUIRE_LEADER),

  async "a read with max_stale"(cluster) {
    const { change } = await keyToChange(cluster, "stale");
    const outcome = async () => {
      const reply = await call(`${cluster.victim.url}/v1/kv/stale?consistency=stale&max_stale=2s`);
      // Another member can serve the request that a removed one refuses.
      if (reply.body.code === "MEMBER_REMOVED") return RETRYABLE;
      return reply.status === 200 && reply.body.value !== "after" ? null : outcomeOf(reply);
    };
    return { change, outcome };
  },
};

const endpointsOf = ({ victim, others }) => [victim, ...others].map(({ url }) => url);

function connect(cluster, timeoutMs = 60_000) {
  const client = new QuorateClient({ endpoints: endpointsOf(cluster), timeoutMs });
  cluster.defer(() => client.close());
  return client;
}

function outcomeOfValues(values) {
  if (!values.includes("after")) return null;
  return values.join() === VALUES.join() ? CHANGE : `the events ${values.join()}`;
}

/** These clients start at the victim, and must move to another member. */
export const CLIENTS_OF_ALL = {
  async "the client's watch"(cluster) {
    const { revision, change } = await keyToChange(cluster, "client");
    const values = [];
    let failure = null;
    const collect = async () => {
      for await (const event of connect(cluster).watch({ key: "client", since: revision - 1 }))
        if (event.type !== "progress") values.push(event.value);
    };
    collect().catch((error) => (failure = error.message));
    await until("the watch has started", () => values.length > 0);
    return { change, outcome: () => failure ?? outcomeOfValues(values) };
  },

  async "the client's lock"(cluster) {
    const { prefix, change } = await heldLock(cluster, "client");
    let outcome = null;
    // Each request of a waiter can take the whole timeout, and is then retried.
    connect(cluster, 10_000)
      .lock("client", { waitMs: HOUR_MS })
      .then(
        () => (outcome = CHANGE),
        (error) => (outcome = error.message),
      );
    await untilQueued(cluster, prefix);
    return { change, outcome: () => outcome };
  },

  async "the client's election observer"(cluster) {
    const observed = await connect(cluster).election("boss").observe();
    return {
      change: () => cluster.healthy.election("boss").campaign("new", { ttlMs: HOUR_MS }),
      outcome: () => (observed.value?.candidate === "new" ? CHANGE : null),
    };
  },

  async "quorate watch"(cluster) {
    const { revision, change } = await keyToChange(cluster, "cli");
    const flags = [`--since=${revision - 1}`, `--endpoints=${endpointsOf(cluster).join()}`];
    const command = new CliProcess(["watch", "cli", "--timeout=60s", ...flags]);
    cluster.defer(() => command.kill());
    await command.printed("before");
    const outcome = () => outcomeOfValues(command.stdout.match(/before|between|after/g));
    return { change, outcome };
  },
};
