/** `quorate export`: prints keys for `quorate import json`, all of one revision. */
import { Buffer } from "node:buffer";
import type { Command } from "commander";
import type { QuorateClient } from "../client/index.ts";
import { endpointOf } from "../client/endpoint.ts";
import { EtcdGateway, type GatewayKey, type KeysPage, rangeOf } from "./etcd-gateway.ts";
import { EXIT_CODES, interruptible } from "./exit.ts";
import { forTerminal, Output, valueData } from "./output.ts";
import { Progress } from "./progress.ts";
import { type CommonOptions, type Session, withCommonOptions, withSession } from "./session.ts";
import { counted } from "./units.ts";

/** Keys of one request, unless their values are large. */
const PAGE_KEYS = 1_000;
const PAGE_BYTES = 8 * 1024 * 1024;
/** Before the first keys are known, they may be as large as this. */
const FIRST_KEY_BYTES = 1024 * 1024;

const NOTES = `
Each line is a key with its value, as JSON. A key with a time to live or a lease has the time that
is left, and no lease after an import. For versions, leases and users, use quorate backup.

Examples:
  quorate export > keys.jsonl
  quorate export app/ | quorate import json - -e http://other:4001
${EXIT_CODES}`;

export function addExportCommand(program: Command): void {
  const command = program
    .command("export")
    .description("Print keys and values for quorate import, as lines of JSON.")
    .argument("[prefix]", "only keys that begin with it", "");
  withCommonOptions(command)
    .addHelpText("after", NOTES)
    .action((prefix: string, flags: CommonOptions) => {
      return withSession(flags, "copy", (session) => {
        return interruptible((signal) => exportKeys(session, prefix, signal));
      });
    });
}

/** Rejects with CommandError, or as the client does. */
async function exportKeys(
  { access, client }: Session,
  prefix: string,
  signal: AbortSignal,
): Promise<void> {
  // Only this API says for each key of a list which lease it has.
  const endpoints = access.endpoints.map((url) => endpointOf(url, access));
  const pages = pagesOf(new EtcdGateway(endpoints, access), prefix);
  const progress = new Progress(new Output(process.stderr));
  let leases: ReadonlyMap<string, number> | null = null;
  let count = 0;
  for await (const keys of pages) {
    signal.throwIfAborted();
    if (keys.some(({ lease }) => lease !== undefined)) leases ??= await timesLeft(client);
    const lines = keys.map((key) => lineOf(key, leases)).join("");
    // JSON leaves some control characters unescaped.
    const text = process.stdout.isTTY ? forTerminal(lines) : lines;
    await new Promise<void>((resolve) => process.stdout.write(text, () => resolve()));
    count += keys.length;
    // A terminal that shows the keys needs no count between them.
    if (!process.stdout.isTTY) progress.show(counted(count, "key"));
  }
  progress.end();
}

/** All keys with this prefix at one revision, in pages of about as many bytes. */
async function* pagesOf(
  gateway: EtcdGateway,
  prefix: string,
): AsyncGenerator<readonly GatewayKey[]> {
  const range = rangeOf(prefix);
  let revision = 0;
  let count = 1;
  let bytes = FIRST_KEY_BYTES;
  for (let { key } = range; ; ) {
    const limit = Math.ceil(Math.min(PAGE_KEYS, (PAGE_BYTES * count) / bytes));
    const at = revision === 0 ? {} : { revision };
    const page = await gateway.call<KeysPage>("kv/range", { ...range, key, limit, ...at });
    revision ||= Number(page.header.revision);
    const { kvs = [] } = page;
    yield kvs;
    const last = kvs.at(-1);
    if (page.more !== true || last === undefined) return;
    count += kvs.length;
    for (const { key: name, value = "" } of kvs) bytes += name.length + value.length;
    key = Buffer.concat([Buffer.from(last.key, "base64"), Buffer.of(0)]).toString("base64");
  }
}

/** The milliseconds that each lease has left, by its id in digits: large ones come as text. */
async function timesLeft(client: QuorateClient): Promise<ReadonlyMap<string, number>> {
  const left = new Map<string, number>();
  for await (const { id, leftMs } of client.leases.list()) left.set(String(id), leftMs);
  return left;
}

/** Empty: the lease of the key has ended since. */
function lineOf(
  { key, value = "", lease }: GatewayKey,
  leases: ReadonlyMap<string, number> | null,
): string {
  const name = valueData(Buffer.from(key, "base64"));
  const encoding = name.encoding === undefined ? {} : { key_encoding: name.encoding };
  const line = { key: name.value, ...encoding, ...valueData(Buffer.from(value, "base64")) };
  if (lease === undefined) return `${JSON.stringify(line)}\n`;
  // Ids are signed in this API.
  const ttlMs = leases?.get(String(BigInt.asUintN(64, BigInt(lease))));
  return ttlMs === undefined ? "" : `${JSON.stringify({ ...line, ttl_ms: ttlMs })}\n`;
}
