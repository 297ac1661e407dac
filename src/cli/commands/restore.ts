/**
 * `quorate restore`: creates the data directory of one member of a new cluster from a backup.
 *
 * To compare a restored cluster with its source, call `GET /v1/admin/hash` before its first write,
 * and the same route with `?revision=N` on the source, where N is the printed revision.
 */
import type { Command } from "commander";
import { identityOption, outputOption } from "../arguments/global-options.ts";
import { Output, type OutputFlags } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { warn } from "../session.ts";
import { formatLocalTime, readRestorePoint } from "../arguments/times.ts";
import { formatSize, pluralize } from "../output/units.ts";
import { addSettings, type Config, resolveOfflineConfig } from "../../server/config/config.ts";
import { formatRestorePoint } from "../../server/config/values.ts";
import { runOffline, withTunedHeap } from "../offline-command.ts";
import { formatTime } from "../../lib/time.nodejs.ts";
import type { RestoreOptions } from "../../server/offline/restore.ts";

const NOTES = `
Given a directory or s3://bucket/prefix, as in --backup-to, it restores the latest archived state.
With --to, it replays the log archive up to the last write before that time. It follows earlier
restores. If the location has several timelines to choose from, it prints a command for each.
Restore every member from the file and with the --to that the first restore prints, with the same
--initial-cluster, into its own empty data directory. Then start them all with the same settings.
The file may be a snapshot of etcd 3.4 to 3.7, or its member/snap/db. Keys always keep their
revisions and versions. If the cluster was not written to after the backup, as in a move from etcd,
--keep-revisions keeps the history too.

Examples:
  quorate restore s3://backups/prod --dry-run
  zcat monday.backup.gz | quorate restore - --name n1 --data-dir n1
  quorate restore s3://backups/prod --to 14:05 --identity key.txt --name n1 --data-dir n1
  quorate restore etcd-snapshot.db --keep-revisions --name n1 --data-dir n1
  quorate restore monday.backup --name n1 --data-dir n1 \\
    --initial-cluster n1=http://127.0.0.1:5001,n2=http://127.0.0.1:5002,n3=http://127.0.0.1:5003`;

type Flags = RestoreOptions & OutputFlags;
type Goal = Pick<RestoreOptions, "to" | "lastEntry">;
type GivenFlags = Omit<Flags, "to"> & {
  readonly to?: Goal;
  readonly identity?: string;
  readonly dryRun?: boolean;
};

/** A log position. Unlike a revision or `latest`, it gives every member exactly the same state. */
const ENTRY = /^entry(\d{1,15})$/;

function readGoal(text: string): Goal {
  const index = ENTRY.exec(text)?.[1];
  if (index === undefined) return { to: readRestorePoint(text) };
  return { to: "latest", lastEntry: Number(index) };
}

export function addRestoreCommand(program: Command): void {
  const command = program
    .command("restore")
    .description("Restore a backup into the data directory of a new cluster's member.")
    .argument(
      "<file>",
      "a backup, an etcd snapshot, a --backup-to location, or - for standard input",
    );
  addSettings(command, ["name", "data-dir", "initial-cluster", "initial-cluster-token", "peer-url"])
    .option("--keep-revisions", "keep the backup's revision and history; restart all clients")
    .option(
      "--to <time|revision|latest>",
      "replay the log archive up to there; latest for a location",
      readGoal,
    )
    .option("--dry-run", "read and replay everything, but write nothing")
    .addOption(identityOption())
    .addOption(outputOption())
    .addHelpText("after", NOTES)
    .action((from: string, given: GivenFlags, self: Command) => {
      const { keepRevisions = false, to, identity, output, dryRun } = given;
      const flags = { keepRevisions, ...to, identityFile: identity, output };
      if (dryRun === true) return checkAndPrint(from, flags);
      return restoreAndPrint(from, resolveOfflineConfig(self), flags);
    });
}

/** Runs `work` with a progress line. */
function withProgress<Result>(
  flags: Flags,
  work: (options: RestoreOptions) => Promise<Result>,
): Promise<Result> {
  const progress = new Progress(new Output(process.stderr));
  return work({
    ...flags,
    onProgress: (done, bytes) => progress.show(`${formatSize(bytes)} ${done}`),
    onWarning(line) {
      progress.end();
      warn(line);
    },
  }).finally(() => progress.end());
}

function describeState(revision: number, keys: number, time: number | null): string {
  const when = time === null ? "" : `, as of ${formatLocalTime(time)}`;
  return `revision ${revision}, ${pluralize(keys, "key")}${when}`;
}

function checkAndPrint(from: string, flags: Flags): Promise<void> {
  return runOffline(flags, async (output) => {
    const { readRestorable } = await withTunedHeap(import("../../server/offline/restore.ts"));
    const content = await withProgress(flags, (options) => readRestorable(from, options));
    content.close?.();
    const { file, time = null } = content;
    const { revision, liveKeys: keys } = content.store;
    output.print(
      `A restore would have ${describeState(revision, keys, time)}. Nothing was written.`,
      {
        file,
        revision,
        keys,
        ...(time !== null && { time: formatTime(time) }),
        dry_run: true,
      },
    );
  });
}

/** The `--to` for the other members. The latest state changes if the archive still grows. */
function pointOf({ to = "latest" }: Flags, index: number): string {
  return to === "latest" ? `entry${index}` : formatRestorePoint(to);
}

function restoreAndPrint(from: string, config: Config, flags: Flags): Promise<void> {
  return runOffline(flags, async (output) => {
    // Imported here, as the other commands start faster without it.
    const { restore } = await withTunedHeap(import("../../server/offline/restore.ts"));
    const { name, dataDir } = config;
    const restored = await withProgress(flags, (options) => restore(from, config, options));
    const { file, cluster, revision, compactRevision, keys, index, time = null } = restored;
    const to = restored.isReplayed ? pointOf(flags, index) : null;
    const point = to === null ? "" : ` with --to ${to}`;
    const hasOthers = flags.keepRevisions === true || config.initialClusterToken !== null;
    const others = hasOthers ? ", and the same --initial-cluster-token and --keep-revisions" : "";
    output.print(
      `${dataDir} holds node ${name} of a new cluster: ` +
        `${describeState(revision, keys, time)}.\n` +
        `Restore every other member from ${file}${point}${others}, then start them all. ` +
        `Start this one with:\n` +
        `  quorate serve --name ${name} --data-dir ${dataDir} …`,
      {
        name,
        file,
        ...(to !== null && { to }),
        data_dir: dataDir,
        cluster,
        revision,
        compact_revision: compactRevision,
        keys,
        index,
        ...(time !== null && { time: formatTime(time) }),
      },
    );
  });
}
