/** Requests that take a release to each limit of its state machine, and just beyond it. */
import { call } from "../support/client.ts";
import { until } from "../support/until.ts";

const MIB = 1024 * 1024;
/** The overhead that each key adds to its name and value, for read limits and the quota. */
const KEY_BYTES = 128;
const TTL = 24 * 3_600;

/** Sends requests to one node, and throws if a response is not the expected one. */
export class Requests {
  readonly #url: string;

  constructor(url: string) {
    this.#url = url;
  }

  /** `line` is the method and the path. Resolves to the error code, or to "ok". */
  async send(line: string, body?: unknown, headers: Record<string, string> = {}): Promise<unknown> {
    const [method = "", path] = line.split(" ");
    const reply = await call(`${this.#url}${path}`, { method, body, headers, timeoutMs: 60_000 });
    return reply.status < 300 ? "ok" : reply.body["code"];
  }

  async expect(code: string, ...request: Parameters<Requests["send"]>): Promise<void> {
    const found = await this.send(...request);
    if (found === code) return;
    throw new Error(`${request[0].slice(0, 60)}: ${String(found)}, not ${code}`);
  }

  put(key: string, bytes: number, code = "ok"): Promise<void> {
    return this.expect(code, `PUT /v1/kv/${key}`, { value: "x".repeat(bytes) });
  }

  /** Also increments a counter, so that the transaction goes through the log and changes state. */
  txn(code: string, ...operations: readonly unknown[]): Promise<void> {
    const success = [...operations, { increment: { key: "applied" } }];
    return this.expect(code, "POST /v1/txn", { success });
  }

  async get(path: string): Promise<Readonly<Record<string, unknown>>> {
    return (await call(this.#url + path)).body;
  }
}

/** The limits that every release has. */
export async function commonLimits(
  node: Requests,
  { format, readBytesMax }: { readonly format: number; readonly readBytesMax: number },
): Promise<void> {
  await node.txn("ok", { put: { key: "k".repeat(4_096), value: "x".repeat(MIB) } });
  const longest = { "idempotency-key": "i".repeat(128) };
  for (const _ of [1, 2]) await node.expect("ok", "PUT /v1/kv/t", { value: "", ttl: TTL }, longest);
  await node.expect("IDEMPOTENCY_CONFLICT", "PUT /v1/kv/t", { value: "other" }, longest);

  await node.expect("ok", "POST /v1/kv/n/increment", { by: Number.MAX_SAFE_INTEGER });
  await node.expect("NOT_A_NUMBER", "POST /v1/kv/n/increment", { by: 1 });

  // Each of these keys counts 1 MiB.
  const size = MIB - KEY_BYTES - "big/0".length;
  for (let at = 0; at < readBytesMax / MIB; at++) await node.put(`big/${at.toString(16)}`, size);
  await node.txn("ok", { get: { prefix: "big/" } });
  await node.put("big/0", size + 1);
  await node.txn("VALUE_TOO_LARGE", { get: { prefix: "big/" } });

  // Writes maximum-length transactions, and then reads their keys 125 times. The read limit is
  // 20,000 keys. From format 3 on it is 50,000, and counting keys is free.
  const names = Array.from({ length: format < 3 ? 160 : 400 }, (_, at) => `many/${at}`);
  while (names.length > 0) {
    const part = names.splice(0, 127);
    await node.txn("ok", ...part.map((key) => ({ put: { key, value: "" } })));
  }
  const count = { get: { prefix: "many/", count_only: format < 3 } };
  const counts = Array.from({ length: 125 }, () => count);
  await node.txn("ok", ...counts);
  await node.txn("VALUE_TOO_LARGE", ...counts, { get: { key: "many/0" } });

  await node.expect("ok", "POST /v1/leases", { id: 2 ** 52 - 1, ttl: TTL });
  // The second release refuses this id before it reaches the log.
  await node.send("POST /v1/leases", { id: 2 ** 52 + 2, ttl: TTL });
  await node.expect("ok", "POST /v1/locks/lock", { owner: "me", ttl: TTL });
  await node.expect("ok", "PUT /v1/kv/brief", { value: "", ttl: 1 });
  await until("a key has expired", async () => (await node.send("GET /v1/kv/brief")) !== "ok");
  await node.expect("ok", "POST /v1/leases", { ttl: TTL });
  for (const prefix of ["big/", "many/", "k"]) await node.txn("ok", { delete_prefix: { prefix } });
}

/** The limits of a node with this small quota. */
export async function quotaLimits(node: Requests, quota: number, format: number): Promise<void> {
  const space = async () => (await node.get("/v1/status"))["space"] as Record<string, number>;
  await until("the quota is set", async () => (await space())["quota"] === quota);
  // The history outgrows its share several times.
  for (let at = 0; at < 40; at++) await node.put("history", 3_000 + at);
  for (let at = 0; ; at++) {
    const code = await node.send("POST /v1/kv/c/increment", {}, { "idempotency-key": `${at}` });
    if (code !== "ok") break;
  }
  const renewal = (bytes: number) => ({ value: "x".repeat(bytes), ttl: TTL });
  for (const bytes of [4_096, 4_097])
    await node.expect("ok", `PUT /v1/kv/r${bytes}`, renewal(bytes));
  const free = quota - ((await space())["used"] ?? 0) - KEY_BYTES - "fill".length;
  await node.put("fill", free + 1, "NO_SPACE");
  await node.put("fill", free);
  await node.expect("ok", "PUT /v1/kv/r4096", renewal(4_096));
  // From format 5 on, a put needs space only for what it adds to its key.
  await node.expect(format < 5 ? "NO_SPACE" : "ok", "PUT /v1/kv/r4097", renewal(4_097));
  await node.expect("NO_SPACE", "PUT /v1/kv/r4097", renewal(4_098));
  await node.expect("ok", "DELETE /v1/kv/fill");
}
