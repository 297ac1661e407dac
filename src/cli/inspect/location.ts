/** `quorate inspect` for a `--backup-to` location: what it can restore, and what is damaged. */
import { readdirSync, statSync } from "node:fs";
import { noBackupError } from "../../backup/reading/read-backup.ts";
import { timelinesIn } from "../../backup/reading/select-timeline.ts";
import { describeOrigin, headsOf, newestOf, type Timeline } from "../../backup/layout/timelines.ts";
import { Identities } from "../../backup/reading/decryption.ts";
import {
  inspectLocation,
  type LocationReport,
  type Moment,
} from "../../backup/reading/inspect-location.ts";
import { isS3, splitObject } from "../../backup/targets/open-target.ts";
import { CLUSTER_PREFIX, parseBackupName } from "../../backup/targets/target.ts";
import { formatTime } from "../../lib/time.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";
import { Output } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { warn } from "../session.ts";
import { formatLocalTime } from "../arguments/times.ts";
import { formatSize, pluralize } from "../output/units.ts";
import { oneLine } from "../../lib/text.ts";

/** Whether the path is a bucket, or a folder that has backups and is no data directory. */
export function isLocation(path: string): boolean {
  if (isS3(path)) return parseBackupName(splitObject(path)[1], 0) === null;
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return false;
  const names = readdirSync(path);
  return names.some((name) => CLUSTER_PREFIX.test(name)) && !names.includes("identity.json");
}

/** Resolves to whether there is damage, or the given key does not open the current data. */
export async function printLocation(
  path: string,
  identityFile: string | undefined,
  output: Output,
): Promise<boolean> {
  const timelines = await timelinesIn(path);
  if (timelines.length === 0) throw new CommandError(noBackupError(path).message, EXIT.no);
  const heads = headsOf(timelines);
  const progress = new Progress(new Output(process.stderr));
  const identities = new Identities(identityFile);
  const [opened, closed]: [Timeline[], Timeline[]] = [[], []];
  let hasDamage = false;
  for (const timeline of timelines) {
    const { cluster, backups, listing } = timeline;
    const total = pluralize(backups.length + listing.parts.length, "file");
    const show = (files: number) => progress.show(`verifying ${cluster}: ${files} of ${total}`);
    const report = await inspectLocation(timeline, identities, show).finally(() => progress.end());
    const isCurrent = heads.includes(timeline);
    const title = `Cluster ${cluster}${describeOrigin(timeline)}${isCurrent ? "" : " (replaced)"}`;
    const lines = [title, ...linesOf(report, identityFile)];
    output.print(lines.map(oneLine).join("\n"), {
      ...dataOf(timeline, report),
      replaced: !isCurrent,
    });
    if (isCurrent) (report.backups.at(-1)?.status === "encrypted" ? closed : opened).push(timeline);
    hasDamage ||= report.damage.length > 0;
  }
  // Clusters that run side by side may have their own keys. A later one may be a replacement.
  const isWrongKey =
    identityFile !== undefined &&
    closed.some(({ backups }) => opened.every((each) => newestOf(each).at < (backups[0]?.at ?? 0)));
  if (isWrongKey) warn(`the newest backup is not encrypted to any key in ${identityFile}`);
  if (heads.length > 1)
    warn(`${heads.length} timelines may be current: to restore one, name one of its backups`);
  return hasDamage || isWrongKey;
}

function linesOf(report: LocationReport, identityFile?: string): readonly string[] {
  const { backups, periods, damage, encrypted } = report;
  const unverified =
    `Not verified: the contents of ${pluralize(encrypted, "encrypted file")}. ` +
    (identityFile === undefined
      ? "Give the secret key with --identity FILE."
      : `The secret key is not in ${identityFile}.`);
  return [
    "Backups:",
    ...backups.map(({ name, bytes, revision, status }) => {
      return `  ${name}  ${formatSize(bytes)}  revision ${revision ?? "unknown"}  ${status}`;
    }),
    periods.length === 0 ? "Nothing can be restored." : "Restorable:",
    ...periods.flatMap(({ from, to, isBeforeGap }) => [
      `  from ${textOf(from)} to ${textOf(to)}`,
      ...(isBeforeGap ? ["  gap: the states that follow cannot be restored"] : []),
    ]),
    ...damage.map((line) => `Damage: ${line}`),
    ...(encrypted > 0 ? [unverified] : damage.length === 0 ? ["No damage was found."] : []),
  ];
}

function textOf({ revision, time }: Moment): string {
  if (revision === null && time === null) return "an unverified end";
  return `revision ${revision ?? "unknown"}${time === null ? "" : ` (${formatLocalTime(time)})`}`;
}

function dataOf(
  { cluster, parent, isFork }: Timeline,
  { backups, periods, damage, encrypted }: LocationReport,
) {
  const jsonOf = ({ revision, time }: Moment) => ({
    revision,
    time: time === null ? null : formatTime(time),
  });
  return {
    type: "location",
    cluster,
    parent: parent?.timeline.cluster ?? null,
    rolled_back: isFork,
    backups: backups.map((each) => {
      return { name: each.name, bytes: each.bytes, ...jsonOf(each), status: each.status };
    }),
    periods: periods.map(({ from, to }) => ({ from: jsonOf(from), to: jsonOf(to) })),
    gaps: periods.flatMap(({ to, isBeforeGap }, at) => {
      const next = periods[at + 1]?.from;
      return isBeforeGap ? [{ after: jsonOf(to), before: next ? jsonOf(next) : null }] : [];
    }),
    damage,
    unverified_files: encrypted,
  };
}
