/**
 * Sends many concurrent maximum-size requests to a node with a 256 MB heap. As a program, with the
 * arguments `[clients] [seed] [stayMs] [name pattern]`, it covers every route and RPC. Blocking
 * requests and the largest headers use as many clients as the node accepts.
 */
import { readFileSync } from "node:fs";
import { get } from "node:http";
import { connect } from "node:http2";
import { connect as connectTcp } from "node:net";
import { text as readAll } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { JSON_BODY_BYTES_MAX } from "../../../src/http/limits.ts";
import { DEFAULT_CONNECTIONS_MAX } from "../../../src/server/config/memory.ts";
import { Cluster, type Member } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";
import { Prng } from "../../support/prng.ts";
import { allTargets, bodyOfCall, send, type Target } from "./targets.ts";

const MIB = 1024 * 1024;
const VALUE_BYTES = 1.5 * MIB - 8_192;
const KEY_BYTES = 4_096;
/** The lease of all small keys. Revoke requests use a different lease. */
const LEASE = 77;
/** The total upload per target, which exceeds the node's whole budget. */
const UPLOAD_BYTES = 96 * MIB;
/** How long non-reading clients and blocking requests stay connected. */
const IDLE_MS = 1_500;
const WAITING = /watch|observe|lock\/lock|campaign|waiting/i;
/** How many clients pad their JSON to the maximum body size. Each needs a whole pool. */
const PADDED = 4;
/** How many clients connect at once. More would overflow the node's listen queue. */
const BATCH = 400;

export interface Run {
  readonly targets: readonly Target[];
  readonly clients: number;
  /**
   * The client count for blocking targets. If omitted, `clients` is used, and no raw input is sent.
   */
  readonly clientsMax?: number;
  /** The number of small keys. */
  readonly keys: number;
  readonly seed: number;
  /** The longest time that the clients of a target wait for their responses. */
  readonly stayMs: number;
  /** Selects targets by name. */
  readonly only?: RegExp;
  readonly report?: (line: string) => void;
}

/**
 * Reads cover all data, and deletes use a separate range. `isMany` maximizes the number of parts.
 */
function valuesFor({ method }: Target, { random, peerUrl, isMany }) {
  const isTxn = method.name === "Txn";
  const count = isTxn && !isMany ? 1 : 128;
  const isDelete = ({ parent }) => parent.name === "DeleteRangeRequest";
  let keys = 0;
  return {
    bytes(field) {
      const isRange = field.parent.fields.some(({ name }) => name === "range_end");
      // A compare scans its whole range, and has no limit.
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
      // CANCEL is the only valid action, because there is no version to downgrade to.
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

/** Returns the route's path with the most expensive parameters that it supports. */
function pathFor({ route, verb, path, isWaiting }: Target, revision: number): string {
  const isRead = verb === "GET";
  const most = {
    limit: 1_000,
    keys: true,
    prev: true,
    ...(isRead && { prefix: "", initial: true }),
    ...(isWaiting && { wait: "60s", since: revision }),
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

/** Adds the long polls, and the requests that wait for a lock. */
function withWaiting(target: Target): Target[] {
  const { query, body } = target.route ?? {};
  const canWait = "wait" in { ...query?.shape, ...body?.shape };
  return [
    target,
    ...(canWait ? [{ ...target, name: `${target.name}, waiting`, isWaiting: true }] : []),
  ];
}

/** Returns the route's example body, with maximum-size values and lists. */
function bodyFor({ route, verb, isWaiting }: Target, { peerUrl, isMany }): Buffer | undefined {
  if (verb === "GET" || route.body === undefined) return undefined;
  const body = { ...route.example.body };
  const keyAt = (at: number, length = KEY_BYTES) => `d/${at}/`.padEnd(length, "k");
  const base64 = (text: string) => Buffer.from(text).toString("base64");
  const many = (length: number, one) => Array.from({ length }, (_, at) => one(at));
  if (isWaiting) Object.assign(body, { owner: undefined, wait: 60 });
  if ("value" in body) body.value = isMany ? "\u0001".repeat(MIB) : "v".repeat(VALUE_BYTES);
  if ("keys" in body)
    body.keys = Array.from({ length: 1_000 }, (_, at) => (at < 2 ? `l/${at}` : `k/${at}`));
  if ("failure" in body) body.failure = body.success = [{ get: { prefix: "l/" } }];
  if ("failure" in body && isMany) {
    body.compare = many(128, (at) => ({ key: keyAt(at), op: "!=", value: "v" }));
    body.success = many(128, (at) => ({ put: { key: keyAt(at), value: "v", prev: true } }));
    body.failure = body.success;
  }
  if ("revisions" in body) {
    const put = { value: base64("v".repeat(1_000)), version: 1, create_revision: 2 };
    const changes = many(1_000, (at) => ({ key: base64(keyAt(at, 100)), ...put }));
    body.revisions = [{ revision: 2, changes }];
  }
  if (body.role?.name !== undefined) {
    const all = many(1_000, (at) => ({ right: "read", key: base64(keyAt(at, 1_000)) }));
    body.role = { ...body.role, permissions: all };
  }
  if ("permissions" in body) body.permissions = permissions();
  // Use the node's own identity, so that membership does not change and no other address is called.
  const own = { name: "n1", peer_url: peerUrl };
  if ("peer_url" in body) Object.assign(body, own);
  if ("add" in body) body.add = [own];
  return Buffer.from(JSON.stringify(body));
}

/** Returns one body per client, alternating between the largest parts and the most parts. */
function bodiesFor(target: Target, { clients, ...given }): (Buffer | undefined)[] {
  const both = [false, true].map((isMany) =>
    target.kind === "http"
      ? bodyFor(target, { ...given, isMany })
      : bodyOfCall(target, valuesFor(target, { ...given, isMany })),
  );
  const [first, second] = both;
  if (first === undefined) return Array.from({ length: clients });
  const count = Math.min(clients, Math.ceil((2 * UPLOAD_BYTES) / (first.length + second.length)));
  const bodies = Array.from({ length: count }, (_, at) => both[at % 2]);
  if (target.kind === "grpc") return bodies;
  const padded = Buffer.alloc(JSON_BODY_BYTES_MAX, " ");
  first.copy(padded);
  return bodies.fill(padded, 0, PADDED);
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

/** Uses a new connection, which the node accepts after all earlier ones. NaN: it was refused. */
async function metric(url: string, name: string): Promise<number> {
  const text = await new Promise<string>((resolve, reject) => {
    get(`${url}/metrics`, { agent: false }, (body) => resolve(readAll(body))).on("error", reject);
  }).catch(() => "");
  return Number(new RegExp(`^${name} (\\S+)$`, "m").exec(text)?.[1]);
}

/** Starts one client per item. Resolves to the clients and the peak number of open requests. */
async function inBatches(url: string, items: readonly unknown[], start) {
  const all = [];
  let open = 0;
  for (const [at, item] of items.entries()) {
    all.push(start(item, at));
    if (all.length % BATCH > 0 && all.length < items.length) continue;
    open = Math.max(open, (await metric(url, "quorate_open_requests")) || 0);
  }
  return { all, open };
}

/**
 * Whether the request was malformed or over a limit, so that it tested nothing. Valid requests may
 * still fail from conflicts or overload.
 */
function isInvalid(status: string, text: string): boolean {
  const code = /^grpc (\d+)$/.exec(status)?.[1] ?? /"code":(\d+),/.exec(text)?.[1];
  if (code === undefined) return /^(400|405|41[345]|422|431|501)$/.test(status);
  return ["3", "12", "13"].includes(code) || (code === "8" && /larger than max/.test(text));
}

/** Runs the clients of one target, a quarter of which do not read. Resolves to a summary. */
async function runClients({ url, peerUrl }: Member, target: Target, options) {
  const { clients, random, stayMs, revision } = options;
  const bodies = bodiesFor(target, { clients, random, peerUrl });
  const sessions = [0, 1].map(() =>
    connect(url, { maxSessionMemory: 1_000 }).on("error", () => {}),
  );
  const common = {
    port: Number(new URL(url).port),
    path: target.kind === "http" ? pathFor(target, revision) : target.path,
  };
  const { all, open } = await inBatches(url, bodies, (body, at) => {
    const isNonReading = at % 4 === 3;
    return send(target, { ...common, body, session: sessions[Number(isNonReading)], isNonReading });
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
  const sizes = [...new Set(bodies.map((body) => body?.length ?? 0))].join(" or ");
  const line = `${all.length} x ${sizes} bytes, ${open} open: ${JSON.stringify(statuses)}`;
  for (const session of sessions) session.destroy();
  for (const sent of all) sent.cancel();
  return { line, invalid };
}

/** Raw input that HTTP clients cannot produce, by name. */
function rawInputs({ clients, clientsMax }: Run, revision: number) {
  const poll = `GET /v1/kv/l/0?wait=60s&since=${revision} HTTP/1.1\r\nhost: 127.0.0.1\r\n`;
  const lines = Array.from({ length: 990 }, (_, at) => `X-Line-${at}: v${at}\r\n`).join("");
  const line = `cookie: ${"c".repeat(16_000)}\r\n`;
  const put = "PUT /v1/kv/d/0 HTTP/1.1\r\nhost: 127.0.0.1\r\ntransfer-encoding: chunked\r\n\r\n";
  const chunks = `8000\r\n${"v".repeat(0x8000)}\r\n${"1\r\nv\r\n".repeat(9_000)}`;
  return {
    "the longest header": [clientsMax, `${poll}${line}\r\n`],
    "the most headers": [clientsMax, `${poll}${lines}\r\n`],
    "incomplete headers": [clientsMax, `${poll}${lines}`],
    "tiny chunks": [2 * clients, `${put}${chunks}`],
  };
}

async function runRawClients({ url }: Member, [count, text]) {
  const input = Buffer.from(text);
  const { all, open } = await inBatches(url, Array.from({ length: count }), () => {
    const socket = connectTcp(Number(new URL(url).port), "127.0.0.1").on("error", () => {});
    socket.resume().write(input);
    return socket;
  });
  await sleep(IDLE_MS);
  const left = all.filter(({ destroyed }) => !destroyed).length;
  for (const socket of all) socket.destroy();
  return { line: `${count} x ${input.length} bytes, ${open} open: ${left} stay connected` };
}

/**
 * Retries a read until the previous load's connections have closed. Resolves to the store's
 * revision.
 */
function untilServed(member: Member, name: string): Promise<number> {
  return until(`a read after ${name}`, async () => {
    if (!member.isRunning) throw new Error(`the node exited in ${name}: ${member.process.stderr}`);
    const served = await fetch(`${member.url}/keys/k/0/?timeout=60s`).catch(() => null);
    await served?.text();
    return served?.status === 200 && Number(served.headers.get("quorate-store-revision"));
  });
}

/** Rejects if a request is invalid, or if the node stops serving or does not release its memory. */
export async function runLargest(run: Run): Promise<void> {
  const { targets, clients, clientsMax = clients, keys, seed, stayMs, only = /./, report } = run;
  const random = new Prng(String(seed));
  const cluster = await startNode();
  try {
    const leader = await cluster.leader();
    const { url, process: node } = leader;
    await fill(url, keys);
    let revision = await untilServed(leader, "the start");
    const refusals: string[] = [];
    const step = async (name: string, runLoad) => {
      if (!only.test(name)) return;
      const { line, invalid } = await runLoad();
      if (invalid !== undefined) refusals.push(`${name} is refused as invalid: ${invalid}`);
      revision = await untilServed(leader, name);
      report?.(`${name}: ${line} ${invalid ?? ""}`);
    };
    for (const target of targets.flatMap(withWaiting)) {
      const count = WAITING.test(target.name) ? clientsMax : clients;
      await step(target.name, () =>
        runClients(leader, target, { clients: count, random, stayMs, revision }),
      );
    }
    for (const name of run.clientsMax === undefined ? [] : Object.keys(rawInputs(run, 0)))
      await step(name, () => runRawClients(leader, rawInputs(run, revision)[name]));
    await until(
      "no memory is held",
      async () => (await metric(url, "quorate_request_memory_bytes")) === 0,
    );
    if ((await metric(url, "quorate_internal_errors_total")) !== 0)
      throw new Error("internal errors");
    if (process.platform === "linux")
      report?.(/VmHWM.*/.exec(readFileSync(`/proc/${node.pid}/status`, "utf8"))?.[0] ?? "");
    for (const line of node.longTurns()) report?.(line);
    if (refusals.length > 0) throw new Error(refusals.join("\n"));
  } finally {
    await cluster[Symbol.asyncDispose]();
  }
}

if (import.meta.main) {
  const [clients = 250, seed = 1, stayMs = 2_000] = process.argv.slice(2, 5).map(Number);
  await runLargest({
    targets: allTargets(),
    clients,
    clientsMax: DEFAULT_CONNECTIONS_MAX,
    keys: 130_000,
    seed,
    stayMs,
    only: new RegExp(process.argv[5] ?? "."),
    report: (line) => console.info(`${Math.round(performance.now() / 1_000)} s: ${line}`),
  });
  console.info("the node has served all of it");
}
