/** Renders the screen of `quorate top` from a cluster overview. */
import type { Colour, Output, Row } from "../output/output.ts";
import { pluralize, formatSize, formatDuration } from "../output/units.ts";
import { oneLine } from "../../lib/text.ts";

type Maybe<T> = T | null;

interface MemberOverview {
  readonly name: string;
  readonly role: Maybe<string>;
  readonly reachable: boolean;
  readonly heard_ms: Maybe<number>;
  readonly lag: Maybe<number>;
  readonly fsync_ms: Maybe<number>;
  readonly loop_delay_ms: Maybe<number>;
  readonly memory_bytes: Maybe<number>;
  readonly disk_bytes: Maybe<number>;
  readonly version: Maybe<string>;
  readonly client_url: Maybe<string>;
  readonly writes_per_s: Maybe<number>;
  readonly reads_per_s: Maybe<number>;
}

/** The displayed fields of the response to `GET /v1/overview`. */
export interface Overview {
  readonly answered_by: string;
  readonly health: {
    readonly state: "healthy" | "degraded" | "no_majority";
    readonly text: string;
  };
  readonly cluster: {
    readonly term: number;
    readonly leader: Maybe<string>;
    readonly leader_for_ms: Maybe<number>;
  };
  readonly rates: {
    readonly writes_per_s: number;
    readonly reads_per_s: number;
    readonly events_per_s: number;
    readonly p99_ms: Maybe<number>;
  };
  readonly members: readonly MemberOverview[];
  readonly store: {
    readonly revision: number;
    readonly keys: number;
    readonly leases: number;
    readonly watchers: number;
  };
  readonly events: readonly { readonly time: string; readonly text: string }[];
}

const STATES: Readonly<Record<Overview["health"]["state"], readonly [string, Colour]>> = {
  healthy: ["HEALTHY", "green"],
  degraded: ["DEGRADED", "yellow"],
  no_majority: ["NO MAJORITY", "red"],
};
/** The number of screen lines that are neither member rows nor events. */
const OTHER_LINES = 9;
const EVENTS_MIN = 3;

/** Prints the overview, and limits the events so that it fits into `rows` lines if possible. */
export async function printOverview(found: Overview, output: Output, rows: number): Promise<void> {
  const { health, cluster, rates, store, members, events } = found;
  const [word, colour] = STATES[health.state];
  const print = (text: string) => output.print(text, {});
  const since =
    cluster.leader_for_ms === null ? "" : ` for ${formatDuration(cluster.leader_for_ms)}`;
  const leader = cluster.leader === null ? "no leader" : `leader ${cluster.leader}${since}`;
  const p99 = rates.p99_ms === null ? "" : `   p99 ${rates.p99_ms} ms`;
  output.printUnescaped(`${output.colourize(colour, word)}  ${oneLine(health.text)}`, {});
  print(`term ${cluster.term}, ${leader}`);
  print(
    `writes ${rate(rates.writes_per_s)}/s   reads ${rate(rates.reads_per_s)}/s   ` +
      `events ${rate(rates.events_per_s)}/s${p99}`,
  );
  print(
    `${pluralize(store.keys, "key")} at revision ${store.revision}, ` +
      `${pluralize(store.leases, "lease")}, ${pluralize(store.watchers, "watch", "watches")}\n`,
  );
  await output.table(members.map(rowOf));
  print("");
  const room = Math.max(EVENTS_MIN, rows - members.length - OTHER_LINES);
  for (const { time, text } of events.slice(0, room)) {
    print(`${new Date(time).toTimeString().slice(0, 8)}  ${oneLine(text)}`);
  }
  print(`\nfrom ${found.answered_by}${output.isTerminal ? "; press q to quit" : ""}`);
}

function rowOf(member: MemberOverview): Row {
  const { heard_ms: heard, writes_per_s: writes, reads_per_s: reads } = member;
  return {
    node: member.name,
    role: member.reachable ? member.role : "unreachable",
    contact: heard === null ? null : `${formatDuration(heard)} ago`,
    lag: member.lag,
    fsync: milliseconds(member.fsync_ms),
    loop: milliseconds(member.loop_delay_ms),
    memory: sizeOf(member.memory_bytes),
    disk: sizeOf(member.disk_bytes),
    "writes/s": writes === null ? null : rate(writes),
    "reads/s": reads === null ? null : rate(reads),
    version: member.version,
  };
}

function rate(perSecond: number): string {
  return perSecond < 10 ? String(Math.round(10 * perSecond) / 10) : String(Math.round(perSecond));
}

function milliseconds(ms: Maybe<number>): Maybe<string> {
  return ms === null ? null : `${ms < 10 ? Math.round(10 * ms) / 10 : Math.round(ms)} ms`;
}

function sizeOf(bytes: Maybe<number>): Maybe<string> {
  return bytes === null ? null : formatSize(bytes);
}
