/** `quorate export`: prints the keys at one revision, in the format of `quorate import json`. */
import { Buffer } from "node:buffer";
import type { Command } from "commander";
import type { GatewayKey, KeysPage } from "../gateway/etcd-gateway.ts";
import { CommandError, EXIT_CODES, interruptible } from "../exit.ts";
import { noLeaderError } from "../no-leader.ts";
import { outputOption } from "../arguments/global-options.ts";
import { historyAt } from "../history/revision-times.ts";
import { truncate } from "../output/display.ts";
import { valueToJson } from "../output/entry-output.ts";
import { type ListItem, Output } from "../output/output.ts";
import { writeStandardOutput } from "../output/output-file.ts";
import { Progress } from "../output/progress.ts";
import { type ExportPage, remainingTtls } from "../remaining-ttls.ts";
import {
  type CommonOptions,
  type Session,
  warnIfEmpty,
  withCommonOptions,
  withSession,
} from "../session.ts";
import { atOption } from "../arguments/at-option.ts";
import { pluralize } from "../output/units.ts";

/** The maximum number of keys per request. Pages have fewer keys if the values are large. */
const PAGE_KEYS = 1_000;
const PAGE_BYTES = 8 * 1024 * 1024;
/** The assumed size of an entry, for choosing the size of the first page. */
const FIRST_KEY_BYTES = 1024 * 1024;

const NOTES = `
Each line is a JSON object with a key and its value. A key with a TTL or a lease is exported with
its remaining time, without the lease, and left out if that has ended. To keep versions, leases and
users, use quorate backup.

Examples:
  quorate export > keys.jsonl
  quorate export app/ | quorate import json - -e http://other:4001
${EXIT_CODES}`;

export function addExportCommand(program: Command): void {
  const command = program
    .command("export")
    .description("Export keys and values as JSON lines, for quorate import.")
    .argument("[prefix]", "only keys with this prefix", "")
    .addOption(atOption());
  withCommonOptions(command, outputOption("json, which quorate import reads"))
    .addHelpText("after", NOTES)
    .action((prefix: string, { at, ...flags }: CommonOptions & { readonly at?: Date }) => {
      return withSession({ output: "json", ...flags }, "copy", (session) => {
        return interruptible((signal) =>
          exportKeys(session, { prefix, at }, signal).catch((error: unknown) =>
            explainFailure(session, error, signal),
          ),
        );
      });
    });
}

/** The gateway only times out. If the node has no leader, its own API says why. */
async function explainFailure(
  { caller }: Session,
  error: unknown,
  signal: AbortSignal,
): Promise<never> {
  if (!(error instanceof CommandError)) throw error;
  throw (await noLeaderError(caller, { signal })) ?? error;
}

/** Prints the keys with a prefix. Rejects with CommandError or QuorateError. */
async function exportKeys(
  { access, caller, output }: Session,
  { prefix, at }: { readonly prefix: string; readonly at: Date | undefined },
  signal: AbortSignal,
): Promise<void> {
  const revision = at === undefined ? 0 : (await historyAt(caller, { at }, "at")).revision;
  const pages = pagesOf(access, { prefix, revision }, signal);
  const progress = new Progress(new Output(process.stderr));
  let count = 0;
  for await (const found of pages) {
    const { keys } = found;
    const ttls = await remainingTtls(caller, found, signal);
    // Each page is one awaited write, so that a slow reader applies back pressure.
    let text = "";
    const page = { isTTY: process.stdout.isTTY, write: (part: unknown) => (text += String(part)) };
    await new Output(page, output.format).lines(keys.flatMap((key) => lineOf(key, ttls) ?? []));
    await writeStandardOutput(text, signal);
    count += keys.length;
    // The progress line would garble keys that are printed to the same terminal.
    if (!process.stdout.isTTY) progress.show(pluralize(count, "key"));
  }
  progress.end();
  if (count === 0) warnIfEmpty(output, "there are no keys to export");
}

/** Yields all keys with a prefix at one revision, in pages of about `PAGE_BYTES`. 0 means now. */
async function* pagesOf(
  access: Session["access"],
  { prefix, revision: wantedRevision }: { readonly prefix: string; readonly revision: number },
  signal: AbortSignal,
): AsyncGenerator<ExportPage> {
  // Imported here, as the server and --help start faster without undici.
  const { createGatewayClient, gatewayPrefixRange, keyAfter } = await import(
    "../gateway/etcd-gateway.ts"
  );
  const gateway = createGatewayClient(access);
  const range = gatewayPrefixRange(prefix);
  let revision = wantedRevision;
  let count = 1;
  let bytes = FIRST_KEY_BYTES;
  for (let { key } = range; ; ) {
    const limit = Math.ceil(Math.min(PAGE_KEYS, (PAGE_BYTES * count) / bytes));
    const at = revision === 0 ? {} : { revision };
    const request = { ...range, key, limit, ...at };
    const page = await gateway.call<KeysPage>("kv/range", request, { signal });
    revision ||= Number(page.header.revision);
    const { kvs = [] } = page;
    yield { prefix, revision, keys: kvs };
    const last = kvs.at(-1);
    if (page.more !== true || last === undefined) return;
    count += kvs.length;
    for (const { key: name, value = "" } of kvs) bytes += name.length + value.length;
    key = keyAfter(last);
  }
}

/** Formats one key. Returns null if its lease has expired since the key was read. */
function lineOf(
  { key, value = "", lease }: GatewayKey,
  ttls: ReadonlyMap<string, number>,
): ListItem | null {
  const [keyBytes, valueBytes] = [Buffer.from(key, "base64"), Buffer.from(value, "base64")];
  const name = valueToJson(keyBytes);
  const encoding = name.encoding === undefined ? {} : { key_encoding: name.encoding };
  const content = valueToJson(valueBytes);
  const ttlMs = lease === undefined ? null : ttls.get(key);
  if (ttlMs === undefined) return null;
  return {
    row: { key: name.value, value: truncate(content.value), ttl_ms: ttlMs },
    data: { key: name.value, ...encoding, ...content, ...(ttlMs !== null && { ttl_ms: ttlMs }) },
    raw: [keyBytes, valueBytes],
  };
}
