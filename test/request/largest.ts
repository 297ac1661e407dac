/**
 * Sends routes and RPCs at their largest sizes and counts, many at once, to a node with a heap of
 * 256 MB. `npm run largest -- [clients] [seed] [stayMs]` sends all of them.
 */
import { readFileSync } from "node:fs";
import { connect } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";
import { JSON_BODY_BYTES_MAX } from "../../src/http/limits.ts";
import { Cluster, type Member } from "../integration/cluster.ts";
import { until } from "../integration/until.ts";
import { Prng } from "../prng.ts";
import { allTargets, bodyOfCall, send, type Target } from "./targets.ts";

const MIB = 1024 * 1024;
const VALUE_BYTES = 1.5 * MIB - 8_192;
const KEY_BYTES = 4_096;
/** It has all small keys. Requests that revoke a lease name another one. */
const LEASE = 77;
/** What the clients of one target send together: more than the node's whole budget. */
const UPLOAD_BYTES = 96 * MIB;
/** How long clients stay that read nothing, or that wait by design. */
const IDLE_MS = 1_500;
const WAITING = /watch|observe|lock\/lock|campaign/i;

export interface Run {
  readonly targets: readonly Target[];
  readonly clients: number;
  /** The number of small keys. */
  readonly keys: number;
  readonly seed: number;
  /** The longest time that the clients of a target wait for their responses. */
  readonly stayMs: number;
  readonly report?: (line: string) => void;
}

/** Reads cover all data, and deletes a range of their own. */
function valuesFor({ method }: Target, random: Prng, peerUrl: string) {
  const isTxn = method.name === "Txn";
  const count = isTxn ? random.pick([1, 128]) : 128;
  const isDelete = ({ parent }) => parent.name === "DeleteRangeRequest";
  let keys = 0;
  return {
    bytes(field) {
      const isRange = field.parent.fields.some(({ name }) => name === "range_end");
      // A compare looks at every key of its range, and has no limit.
      if (field.name === "range_end" && field.parent.name === "Compare") return Buffer.from("k/11");
      if (field.name === "range_end") return Buffer.from(isDelete(field) ? "d0" : "l0");
      if (isRange && field.name === "key") return Buffer.from(isDelete(field) ? "d/" : "k/");
      if (field.name === "value")
        return Buffer.alloc(isTxn ? VALUE_BYTES / 3 / count : VALUE_BYTES, "v");
      return Buffer.from(`p/${keys++}`.padEnd(isTxn ? 100 : KEY_BYTES - 32, "k"));
    },
    text: ({ name }) => (/^peer_?urls$/i.test(name) ? peerUrl : "n".repeat(256)),
    number({ name, parent }) {
      if (name === "ID") return parent.name === "LeaseRevokeRequest" ? 0 : LEASE;
      // To cancel is the only valid action: there is no version to downgrade to.
      if (name === "action" && parent.name === "DowngradeRequest") return 2;
      // A transaction that reads too many keys is refused.
      if (name === "limit") return isTxn ? 300 : 0;
      // Each delete would count the large values of its range again.
      if (name === "prev_kv" && isTxn && count > 1) return Number(!isDelete({ parent }));
      if (name === "sort_target") return isTxn ? 0 : random.between(0, 4);
      return Number(/^(prev_kv|keys|start_revision)$/.test(name));
    },
    count: ({ name, message }) => (message === undefined || name === "compare" ? 1 : count),
    choice: (fields) => (isTxn ? random.pick(fields.slice(0, 3)) : fields[0]),
  };
}

/** The parameters that ask for the most, if the route has them. */
function pathFor({ route, verb, path }: Target): string {
  const isRead = verb === "GET";
  const most = {
    limit: 1_000,
    keys: true,
    prev: true,
    ...(isRead && { prefix: "", initial: true }),
  };
  const given = Object.entries(most).filter(
    ([name]) => name in route.query.shape && !(name === "initial" && !route.isStream),
  );
  const place = route.path.includes("{key}")
    ? route.path.replace("{key}", isRead ? "l/0" : "d/0")
    : path;
  const url = new URL(
    isRead ? place.replace("/leases/7", `/leases/${LEASE}`) : place,
    "http://node",
  );
  for (const [name, value] of given) url.searchParams.set(name, String(value));
  if (url.searchParams.has("initial")) url.searchParams.delete("since");
  return `${url.pathname}${url.search}`;
}

/** The example with the largest values and lists, filled to the largest body with spaces. */
function bodyFor({ route, verb }: Target, random: Prng, peerUrl: string): Buffer | undefined {
  if (verb === "GET" || route.body === undefined) return undefined;
  const body = { ...route.example.body };
  if ("value" in body) body.value = random.pick(["v", "\u0001"]).repeat(MIB);
  if ("keys" in body)
    body.keys = Array.from({ length: 1_000 }, (_, at) => (at < 2 ? `l/${at}` : `k/${at}`));
  if ("failure" in body) body.failure = body.success = [{ get: { prefix: "l/" } }];
  if ("permissions" in body) body.permissions = permissions();
  // The node is a member already, so it stays alone, and calls no other address.
  const own = { name: "n1", peer_url: peerUrl };
  if ("peer_url" in body) Object.assign(body, own);
  if ("add" in body) body.add = [own];
  return Buffer.from(JSON.stringify(body).padEnd(random.pick([0, JSON_BODY_BYTES_MAX])));
}

function permissions() {
  return Array.from({ length: 1_000 }, (_, at) => ({
    prefix: `${at}/`.padEnd(1_000, "p"),
    right: "read",
  }));
}

async function fill(url: string, keys: number): Promise<void> {
  const write = async (method: string, path: string, body: object) => {
    const headers = { "content-type": "application/json", "quorate-timeout-ms": "60000" };
    const response = await fetch(`${url}${path}`, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    if (!response.ok) throw new Error(`${path}: ${text}`);
  };
  await write("POST", "/v1/leases", { id: LEASE, ttl: 3_600 });
  await write("PUT", `/v1/roles/${"n".repeat(256)}`, { permissions: permissions() });
  for (const key of ["l/0", "l/1", "l/2", "l/3", "d/0", "d/1"]) {
    await write("PUT", `/v1/kv/${key}`, { value: "v".repeat(VALUE_BYTES) });
  }
  let next = 0;
  const put = () => ({ put: { key: `k/${next++}`, value: "0123456789abcdef", lease: LEASE } });
  const writer = async () => {
    while (next < keys)
      await write("POST", "/v1/txn", { success: Array.from({ length: 125 }, put) });
  };
  await Promise.all([writer(), writer(), writer(), writer()]);
}

async function startNode(): Promise<Cluster> {
  const before = process.env["NODE_OPTIONS"];
  process.env["NODE_OPTIONS"] = "--max-old-space-size=256";
  try {
    return await Cluster.start({ size: 1 });
  } finally {
    if (before === undefined) delete process.env["NODE_OPTIONS"];
    else process.env["NODE_OPTIONS"] = before;
  }
}

async function metric(url: string, name: string): Promise<number> {
  const text = await (await fetch(`${url}/metrics`)).text();
  return Number(new RegExp(`^${name} (\\S+)$`, "m").exec(text)?.[1]);
}

/**
 * Whether the request is malformed or beyond a limit, so that it tests nothing. The state may
 * refuse a valid one, as a crowd can create or delete a thing only once, and so may the load.
 */
function isInvalid(status: string, text: string): boolean {
  const code = /^grpc (\d+)$/.exec(status)?.[1] ?? /"code":(\d+),/.exec(text)?.[1];
  if (code === undefined) return /^(400|405|41[345]|422|431|501)$/.test(status);
  return ["3", "12", "13"].includes(code) || (code === "8" && /larger than max/.test(text));
}

/** One client in four reads nothing. Resolves to how the requests ended. */
async function crowd({ url, peerUrl }: Member, target: Target, { clients, random, stayMs }) {
  const isHttp = target.kind === "http";
  const body = isHttp
    ? bodyFor(target, random, peerUrl)
    : bodyOfCall(target, valuesFor(target, random, peerUrl));
  const count = Math.min(clients, Math.ceil(UPLOAD_BYTES / (body?.length ?? 1)));
  const sessions = [0, 1].map(() =>
    connect(url, { maxSessionMemory: 1_000 }).on("error", () => {}),
  );
  const common = {
    port: Number(new URL(url).port),
    path: isHttp ? pathFor(target) : target.path,
    body,
  };
  const all = Array.from({ length: count }, (_, at) => {
    const isDeaf = at % 4 === 3;
    return send(target, { ...common, session: sessions[Number(isDeaf)], isDeaf });
  });
  const statuses = {};
  let invalid: string | undefined;
  const ended = all.map(async (sent) => {
    const { status, text } = await sent.ended;
    if (isInvalid(status, text)) invalid ??= `${status} ${text}`;
    statuses[status] = (statuses[status] ?? 0) + 1;
  });
  const read = Promise.all(ended.filter((_, at) => at % 4 !== 3));
  await Promise.race([read, sleep(IDLE_MS)]);
  for (const sent of all.filter((_, at) => at % 4 === 3)) sent.cancel();
  if (!WAITING.test(target.name)) await Promise.race([read, sleep(stayMs, null, { ref: false })]);
  const line = `${count} x ${body?.length ?? 0} bytes: ${JSON.stringify(statuses)}`;
  for (const session of sessions) session.destroy();
  for (const sent of all) sent.cancel();
  if (invalid !== undefined) throw new Error(`${target.name} is refused as invalid: ${invalid}`);
  return line;
}

/** Rejects unless each request is valid, and the node serves after it and releases its memory. */
export async function runLargest({
  targets,
  clients,
  keys,
  seed,
  stayMs,
  report,
}: Run): Promise<void> {
  const random = new Prng(String(seed));
  const cluster = await startNode();
  try {
    const leader = await cluster.leader();
    const { url, process: node } = leader;
    await fill(url, keys);
    for (const target of targets) {
      const line = await crowd(leader, target, { clients, random, stayMs });
      const served = await fetch(`${url}/keys/k/0/?timeout=60s`).catch(() => null);
      await served?.text();
      if (served?.status !== 200)
        throw new Error(`not served after ${target.name}: ${served?.status} ${node.stderr}`);
      report?.(`${target.name}: ${line}`);
    }
    await until(
      "no memory is held",
      async () => (await metric(url, "quorate_request_memory_bytes")) === 0,
    );
    if ((await metric(url, "quorate_internal_errors_total")) !== 0)
      throw new Error("internal errors");
    if (report === undefined || process.platform !== "linux") return;
    report(/VmHWM.*/.exec(readFileSync(`/proc/${node.pid}/status`, "utf8"))?.[0] ?? "");
    for (const line of node.longTurns()) report(line);
  } finally {
    await cluster[Symbol.asyncDispose]();
  }
}

if (import.meta.main) {
  const [clients = 1_000, seed = 1, stayMs = 20_000] = process.argv.slice(2).map(Number);
  await runLargest({
    targets: allTargets(),
    clients,
    keys: 130_000,
    seed,
    stayMs,
    report: console.info,
  });
  console.info("the node has served all of it");
}
