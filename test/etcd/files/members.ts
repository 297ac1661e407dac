/** Runs processes of real etcd or `quorate etcd`, and reads their data as a client. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { globSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createClient } from "@connectrpc/connect";
import { createGrpcTransport, Http2SessionManager } from "@connectrpc/connect-node";
import { Auth, Cluster, KV, Lease, Maintenance, Watch } from "../../../src/etcd/proto/etcd_pb.ts";
import { freePorts } from "../../support/ports.ts";
import { until } from "../../support/until.ts";

export const ALL = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
export const bytes = (text: string) => Buffer.from(text, "latin1");
export const text = (data: Uint8Array) => Buffer.from(data).toString("latin1");

export type Clients = ReturnType<typeof clientsOf>;

export function clientsOf(baseUrl: string, timeoutMs?: number) {
  const sessionManager = new Http2SessionManager(baseUrl);
  let token = "";
  const transport = createGrpcTransport({
    baseUrl,
    sessionManager,
    ...(timeoutMs !== undefined && { defaultTimeoutMs: timeoutMs }),
    interceptors: [
      (next) => (request) => {
        if (token !== "") request.header.set("token", token);
        return next(request);
      },
    ],
  });
  const [auth, kv] = [createClient(Auth, transport), createClient(KV, transport)];
  return {
    auth,
    kv,
    lease: createClient(Lease, transport),
    watch: createClient(Watch, transport),
    cluster: createClient(Cluster, transport),
    maintenance: createClient(Maintenance, transport),
    async signIn(name: string, password: string) {
      token = "";
      ({ token } = await auth.authenticate({ name, password }));
    },
    put: async (key: string, value: string, lease = 0n) => {
      return (await kv.put({ key: bytes(key), value: bytes(value), lease })).header?.revision ?? 0n;
    },
    close: () => sessionManager.abort(),
  };
}

export async function snapshotOf({ maintenance }: Clients): Promise<Buffer> {
  return Buffer.concat(await Array.fromAsync(maintenance.snapshot({}), ({ blob }) => blob));
}

/** The files of a data directory in base64, without most of the zeros at the end of the log. */
export function packFolder(dataDir: string): Record<string, string> {
  const paths = globSync("**", { cwd: dataDir }).filter((path) =>
    statSync(join(dataDir, path)).isFile(),
  );
  const entries = paths.map((path) => {
    const content = readFileSync(join(dataDir, path));
    const end = path.includes("wal") ? content.findLastIndex((byte) => byte !== 0) + 64 : undefined;
    return [path, content.subarray(0, end).toString("base64")];
  });
  return Object.fromEntries(entries);
}

interface Shown {
  readonly key: string;
  readonly value: string | null;
  readonly version: number | bigint;
  readonly createRevision: number | bigint;
  readonly modRevision: number | bigint;
  readonly lease?: number | bigint | undefined;
}

/** A key or an event in one line. */
export function lineOf({ key, value, version, createRevision, modRevision, lease = 0 }: Shown) {
  if (value === null) return `${key} deleted at ${modRevision}`;
  const shown = value.length > 40 ? `${value.length} bytes` : value;
  const id = BigInt.asUintN(64, BigInt(lease));
  return `${key}=${shown} ${version} ${createRevision} ${modRevision} ${id}`;
}

export async function keysAt({ kv }: Clients, revision = 0): Promise<string[]> {
  const { kvs } = await kv.range({ ...ALL, revision: BigInt(revision) });
  return kvs.map((each) => lineOf({ ...each, key: text(each.key), value: text(each.value) }));
}

/** The keys at `from` and now, and all events in between. The last revision must have an event. */
export async function historyOf(clients: Clients, from: number) {
  const revision = Number((await clients.kv.range({ key: ALL.key })).header?.revision);
  const ending = new AbortController();
  async function* requests() {
    const value = { ...ALL, startRevision: BigInt(from) };
    yield { requestUnion: { case: "createRequest" as const, value } };
    await once(ending.signal, "abort");
  }
  const events: string[] = [];
  for await (const response of clients.watch.watch(requests(), { signal: ending.signal })) {
    if (response.canceled) throw new Error(`the watch from ${from} was cancelled`);
    for (const { type, kv } of response.events) {
      if (kv)
        events.push(lineOf({ ...kv, key: text(kv.key), value: type ? null : text(kv.value) }));
    }
    if (Number(response.events.at(-1)?.kv?.modRevision) >= revision) break;
  }
  ending.abort();
  return { revision, from, past: await keysAt(clients, from), now: await keysAt(clients), events };
}

export const LEASE = 0x7123_4567_89ab_cdefn;
export const NEGATIVE_LEASE = -5n;

/** Writes every kind of data, and signs in as root. Returns the compaction revision. */
export async function fill(clients: Clients): Promise<number> {
  const { kv, lease, auth, put } = clients;
  const puts = (...keys: string[]) =>
    keys.map((key) => ({
      request: { case: "requestPut" as const, value: { key: bytes(key), value: bytes("txn") } },
    }));
  const deletion = (key: string) => ({
    request: { case: "requestDeleteRange" as const, value: { key: bytes(key) } },
  });
  for (let at = 0; at < 60; at++)
    await put(`app/${at % 40}`, `value ${at} `.repeat(at % 2 === 0 ? 1 : 20));
  await kv.deleteRange({ key: bytes("app/7") });
  const { header } = await kv.txn({ success: [...puts("app/3", "new"), deletion("app/4")] });
  await kv.compact({ revision: header?.revision ?? 0n, physical: true });
  await kv.txn({ success: [...puts("z", "app/3"), deletion("app/5"), ...puts("a")] });
  await put("\0\xff", "\xff\0");
  await put("empty", "");
  await put("large", "x".repeat(40_000));
  await kv.deleteRange({ key: bytes("app/1"), rangeEnd: bytes("app/2") });
  await put("app/1", "again");
  for (const ID of [LEASE, NEGATIVE_LEASE, 7n]) await lease.leaseGrant({ ID, TTL: 3_600n });
  await put("revoked", "v", 7n);
  await lease.leaseRevoke({ ID: 7n });
  await put("leased", "v", LEASE);
  await auth.roleAdd({ name: "app" });
  const perm = { permType: 2, key: bytes("app/"), rangeEnd: bytes("app0") };
  await auth.roleGrantPermission({ name: "app", perm });
  for (const [name, password] of [
    ["root", "pw"],
    ["app", "sécret"],
  ] as const) {
    await auth.userAdd({ name, password, options: {} });
    await auth.userGrantRole({ user: name, role: name });
  }
  await auth.userAdd({ name: "certified", options: { noPassword: true } });
  await auth.authEnable({});
  await clients.signIn("root", "pw");
  return Number(header?.revision);
}

export class Members {
  readonly folder = mkdtempSync(join(tmpdir(), "quorate-etcd-"));
  readonly logs: string[] = [];
  peerScheme = "http";
  readonly #ports: readonly number[];
  readonly #running = new Map<number, { child: ChildProcess; exited: Promise<unknown[]> }>();
  readonly #clients: Clients[] = [];

  static async of(size: number): Promise<Members> {
    return new Members(await freePorts(2 * size));
  }

  constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  get all(): number[] {
    return Array.from({ length: this.#ports.length / 2 }, (_, at) => at);
  }

  url(at: number): string {
    return `http://127.0.0.1:${this.#ports[2 * at]}`;
  }

  dataDir(at: number): string {
    return join(this.folder, `m${at}`);
  }

  /** The flags that a start and a restore have in common. */
  flags(at: number): string[] {
    const cluster = this.all.map((each) => `m${each}=${this.peerUrl(each)}`).join();
    const own = [`--name=m${at}`, `--data-dir=${this.dataDir(at)}`];
    return [
      ...own,
      `--initial-cluster=${cluster}`,
      `--initial-advertise-peer-urls=${this.peerUrl(at)}`,
    ];
  }

  /** `overrides` come after the usual flags, and so replace them. */
  start(
    at: number,
    [program = "", ...args]: readonly string[],
    overrides: readonly string[] = [],
  ): void {
    const urls = [
      `--listen-client-urls=${this.url(at)}`,
      `--advertise-client-urls=${this.url(at)}`,
    ];
    const timing = ["--heartbeat-interval=50", "--election-timeout=500"];
    const flags = [...this.flags(at), ...urls, `--listen-peer-urls=${this.peerUrl(at)}`, ...timing];
    const child = spawn(program, [...args, ...flags, ...overrides]);
    this.logs[at] = "";
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (data) => (this.logs[at] += data));
    this.#running.set(at, { child, exited: once(child, "close") });
  }

  /** Starts all members. Resolves to clients of the first one when all are ready. */
  async startAll(command: readonly string[]): Promise<Clients> {
    for (const at of this.all) this.start(at, command);
    for (const at of this.all) {
      await until(
        `m${at} is ready`,
        () => {
          if (this.#running.get(at)?.child.exitCode !== null) throw new Error(this.logs[at]);
          return this.logs[at]?.includes("ready to serve client requests");
        },
        60_000,
      );
    }
    return this.clients(0);
  }

  clients(at: number): Clients {
    const clients = clientsOf(this.url(at));
    this.#clients.push(clients);
    return clients;
  }

  /** Resolves to the exit code. */
  async exited(at: number): Promise<unknown> {
    return (await this.#running.get(at)?.exited)?.[0];
  }

  async stop(at: number, signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    for (const clients of this.#clients) clients.close();
    this.#running.get(at)?.child.kill(signal);
    await this.exited(at);
  }

  async close(): Promise<void> {
    await Promise.all(this.all.map((at) => this.stop(at, "SIGKILL")));
    rmSync(this.folder, { recursive: true, force: true });
  }

  peerUrl(at: number): string {
    return `${this.peerScheme}://127.0.0.1:${this.#ports[2 * at + 1]}`;
  }
}
