/** Prints what `quorate inspect` has found in a data directory. */
import { Buffer } from "node:buffer";
import { truncate, decodeUtf8 } from "../output/display.ts";
import type { Output, Row } from "../output/output.ts";
import { warn } from "../session.ts";
import type { LazyEntries } from "../../core/storage/entry-ranges.ts";
import { isRecovering } from "../../core/raft/recovering.ts";
import { decodeCommand } from "../../core/kv/commands/command.ts";
import { roleOf } from "../../service/members/cluster-view.ts";
import type { Inspection } from "../../server/bootstrap/inspect.ts";
import { byteStringToBytes, MalformedError } from "../../lib/bytes.ts";
import { decodeRecoveryRequest, type Entry } from "../../core/raft/entry.ts";
import { decodeConfiguration } from "../../core/raft/membership.ts";
import { oneLine, stepsOnLines } from "../../lib/text.ts";

const TABLE_ROWS_MAX = 1_000;

/** Prints tables or JSON, with the entries `from` to `to`. */
export async function printDirectoryReport(
  { identity, configuration, snapshots, entriesBetween, problems, advice }: Inspection,
  { from, to }: { readonly from: number; readonly to: number },
  output: Output,
): Promise<void> {
  const print = (type: string, rows: readonly Row[], more: readonly object[] = []) => {
    return output.lines(rows.map((row, at) => ({ row, data: { type, ...row, ...more[at] } })));
  };
  if (identity !== null) {
    const { id, cluster, incarnation } = identity;
    const recovering = isRecovering(identity);
    const row = { node: id, cluster, incarnation, recovering: recovering ? "yes" : "no" };
    await print("node", [row], [{ recovering }]);
  }
  if (configuration !== null) {
    const { members } = configuration;
    await print(
      "member",
      members.map((member) => {
        const { id, peerUrl: peer_url, epoch: since } = member;
        return { member: id, role: roleOf(configuration, member), peer_url, since };
      }),
      members.map(({ incarnation }) => ({ incarnation })),
    );
  }
  await print(
    "snapshot",
    snapshots.map(({ name, bytes, meta: { index, term }, revision, compactRevision }) => {
      return { snapshot: name, index, term, revision, compact_revision: compactRevision, bytes };
    }),
  );
  await printEntries(entriesBetween(from, to), output);
  for (const problem of problems) {
    output.printUnescaped(output.colourize("red", oneLine(problem)), { type: "problem", problem });
  }
  if (advice) output.print(stepsOnLines(advice.text), { type: "advice", ...advice });
}

/** Decodes one entry at a time, because a long log does not fit in memory. */
export async function printEntries(entries: LazyEntries, output: Output): Promise<void> {
  const page: Row[] = [];
  let missing = entries.length;
  for (const entry of entries) {
    const { index, term, kind } = entry;
    const content = contentOf(entry);
    if (output.format === "table") {
      // A truncated string would keep the whole value in memory, unlike its copy.
      page.push({ index, term, kind, content: Buffer.from(formatContent(content)).toString() });
      if (page.length === TABLE_ROWS_MAX) await output.table(page.splice(0));
    } else {
      output.print("", { type: "entry", index, term, kind, content });
    }
    missing -= 1;
    await output.drain();
  }
  await output.table(page);
  if (missing > 0)
    warn(`the node has removed ${missing} of these entries before they were printed`);
}

/** Formats the content of an entry for a table, such as `put key=a value=1`. */
function formatContent({ type, ...fields }: Readonly<Record<string, unknown>>): string {
  const words = Object.entries(fields).flatMap(([name, value]) => {
    if (value === false || (Array.isArray(value) && value.length === 0)) return [];
    return [`${name}=${typeof value === "string" ? value : JSON.stringify(value)}`];
  });
  return truncate([...(typeof type === "string" ? [type] : []), ...words].join(" "));
}

/** The decoded entry, for JSON. If it cannot be decoded, the field `problem` says why. */
function contentOf({ kind, data }: Entry): Readonly<Record<string, unknown>> {
  try {
    if (kind === "command") return toJsonFields(decodeCommand(data));
    if (kind === "config") return toJsonFields(decodeConfiguration(data));
    return kind === "recovery" ? toJsonFields(decodeRecoveryRequest(data)) : {};
  } catch (error) {
    if (error instanceof MalformedError) return { problem: error.message };
    throw error;
  }
}

/** An allowlist. All other values are hidden, so that new secret fields are hidden by default. */
const SHOWN_FIELDS: ReadonlySet<string> = new Set(
  [
    // Commands, keys and leases
    "type command key end range value lease kind id ids ttlMs leftMs by initial returnPrevious",
    "leases revisions changes revision version createRevision",
    // Transactions
    "conditions compares success failure target relation number limit keysOnly countOnly order",
    "isReverse bounds minModRevision maxModRevision minCreateRevision maxCreateRevision",
    // Users and roles
    "author authRevision change user role newRoles permission permissions right isOperator purpose",
    // Quotas, alarms and formats
    "bytes isDiskLow keepsHistory isInherited countsLikeEtcd member neededBytes isOn format",
    "prefix isPerChild bytesMax keysMax",
    "clusterIds founding drawn",
    // Members
    "voters outgoing learners members peerUrl incarnation epoch isJoining profile memberId name",
    "peerUrls clientUrls",
  ].flatMap((names) => names.split(" ")),
);

/** Converts fields to snake_case names and JSON values, and hides those not in the allowlist. */
function toJsonFields(fields: object): Record<string, unknown> {
  const named = Object.entries(fields).map(([name, value]) => {
    const shown = SHOWN_FIELDS.has(name) || value === null ? toJsonValue(value) : "(hidden)";
    return [name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`), shown];
  });
  return Object.fromEntries(named) as Record<string, unknown>;
}

/** Keys and values become text. If they are not UTF-8, they become base64. */
function toJsonValue(value: unknown): unknown {
  if (value instanceof Uint8Array) {
    return decodeUtf8(value) ?? { base64: Buffer.from(value).toString("base64") };
  }
  // Each character of a key is one of its bytes.
  if (typeof value === "string") return toJsonValue(byteStringToBytes(value));
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return value.map(toJsonValue);
  return typeof value === "object" && value !== null ? toJsonFields(value) : value;
}
