/** `quorate etcd-snapshot`: writes an etcd snapshot from the data of stopped members. */
import type { Command } from "commander";
import { CommandError, EXIT, interruptible } from "../exit.ts";
import { outputOption } from "../arguments/global-options.ts";
import { runOffline, withTunedHeap } from "../offline-command.ts";
import type { Output, OutputFlags } from "../output/output.ts";
import { isStandardOutput, type WriteChunk, writeOutputFile } from "../output/output-file.ts";
import { Progress } from "../output/progress.ts";
import { warn } from "../session.ts";
import { pluralize, formatSize } from "../output/units.ts";

const NOTES = `
Stop all members first, in any order. The snapshot has the whole log of the newest directory, and
etcd 3.4 to 3.7 can restore it. The directories are not changed.

If the directories are on different machines, run this command on each. Restore every member from
the file with the highest term, and among those, the highest index. Do not compare revisions.

Examples:
  quorate etcd-snapshot back.db /var/lib/etcd
  quorate etcd-snapshot back.db m1.etcd m2.etcd m3.etcd

Exit codes: 0 success; 2 usage error; 3 failed, no file was written.`;

export function addEtcdSnapshotCommand(program: Command): void {
  program
    .command("etcd-snapshot")
    .description("Write an etcd snapshot from the newest of stopped members' data directories.")
    .argument("<file>", "the output file, replaced only when the snapshot is complete")
    .argument("<data-dir...>", "the data directories of one or more members")
    .addOption(outputOption())
    .addHelpText("after", NOTES)
    .action((file: string, dataDirs: string[], flags: OutputFlags) => {
      if (isStandardOutput(file)) {
        const text = "cannot write the snapshot to standard output, which gets the report";
        throw new CommandError(`${text}: specify a file`, EXIT.usage);
      }
      return runOffline(flags, (output) => saveSnapshot(file, dataDirs, output));
    });
}

async function saveSnapshot(file: string, dataDirs: string[], output: Output): Promise<void> {
  // Imported here, as the other commands start faster without them.
  const {
    hasCompleteLog,
    initialClusterOf,
    configuredMemberName: nameIn,
    readNewestState,
  } = await import("../../server/offline/stopped-members.ts");
  const { etcdSnapshot, passwordWarning } = await withTunedHeap(
    import("../../etcd/files/snapshot-writer.ts"),
  );
  const { member, store, unchecked } = await readNewestState(dataDirs);
  const state = store.freeze();
  const bytes = await interruptible((signal) => {
    return writeOutputFile(file, (write) => copy(etcdSnapshot(state), { write, output, signal }));
  });
  const { dataDir, identity, configuration } = member;
  const { term, index } = member.last;
  const { revision, liveKeys: keys } = store;
  const name = nameIn(configuration, identity.id);
  const cluster = initialClusterOf(configuration);
  const source = { name, data_dir: dataDir, term, index };
  output.print(
    `${file} has the data of ${name} up to term ${term}, index ${index}: ` +
      `revision ${revision}, ${pluralize(keys, "key")}, ${formatSize(bytes)}.\n` +
      `Restore it with --initial-cluster ${cluster}`,
    { file, ...source, revision, keys, bytes, initial_cluster: cluster, unchecked },
  );
  const passwords = passwordWarning(state.fields);
  if (passwords !== null) warn(passwords);
  if (!hasCompleteLog(configuration, identity)) {
    warn(`${name} may have lost log entries: do not count it toward the majority that you compare`);
  }
  if (unchecked.length === 0) return;
  warn(
    `${unchecked.join(", ")} may have later writes. Run this command on each member, and ` +
      "restore the file with the highest term, and among those, the highest index",
  );
}

interface Destination {
  readonly write: WriteChunk;
  readonly output: Output;
  readonly signal: AbortSignal;
}

/** Writes the snapshot and shows progress. Returns the number of bytes written. */
async function copy(chunks: Iterable<Uint8Array>, target: Destination): Promise<number> {
  const progress = new Progress(target.output);
  let bytes = 0;
  try {
    for (const chunk of chunks) {
      if (chunk.length === 0) continue;
      await target.write(chunk);
      target.signal.throwIfAborted();
      bytes += chunk.length;
      progress.show(`${formatSize(bytes)} written`);
    }
    return bytes;
  } finally {
    progress.end();
  }
}
