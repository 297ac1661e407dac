/** Prints what `quorate inspect` has found in an etcd snapshot. */
import type { EtcdSnapshotReport } from "../../server/bootstrap/swap/etcd-check.ts";
import type { Output } from "../output/output.ts";
import { pluralize, formatSize } from "../output/units.ts";
import { oneLine } from "../../lib/text.ts";

/** Prints a few lines of text, or one JSON document. */
export function printEtcdSnapshotReport(
  path: string,
  report: EtcdSnapshotReport,
  output: Output,
): void {
  const { needs, content, warnings, problem } = report;
  output.print(linesOf(path, report).map(oneLine).join("\n"), {
    type: "etcd_snapshot",
    convertible: problem === null,
    revision: content?.revision ?? null,
    compact_revision: content?.compactRevision ?? null,
    keys: content?.liveKeys ?? null,
    leases: content?.leases ?? null,
    users: content?.users ?? null,
    memory_bytes: needs?.memoryBytes ?? null,
    recommended_memory_bytes: needs?.recommendedMemoryBytes ?? null,
    disk_bytes: needs?.diskBytes ?? null,
    quota_bytes: needs?.data.memoryBytes ?? null,
    quota_backend_bytes: needs?.data.backendBytes ?? null,
    warnings,
    problem,
  });
}

function linesOf(path: string, { needs, content, warnings, problem }: EtcdSnapshotReport) {
  const lines = [
    problem === null ? `${path} can be converted.` : `${path} cannot be converted: ${problem}.`,
  ];
  if (content !== null) {
    const { revision, liveKeys, leases, users } = content;
    const counts = [
      pluralize(liveKeys, "key"),
      pluralize(leases, "lease"),
      pluralize(users, "user"),
    ];
    lines.push(`Data:    revision ${revision}, ${counts.join(", ")}`);
  }
  if (needs !== null) {
    const { memoryBytes, recommendedMemoryBytes, diskBytes, data } = needs;
    lines.push(
      `Memory:  at least ${formatSize(memoryBytes)}, ` +
        `${formatSize(recommendedMemoryBytes)} recommended`,
      `Disk:    needs ${formatSize(diskBytes)} of free space, besides etcd's files`,
      `Quota:   ${formatSize(data.backendBytes)} of --quota-backend-bytes, or ` +
        `${formatSize(data.memoryBytes)} of --quota-bytes`,
    );
  }
  return [...lines, ...warnings.map((warning) => `Warning: ${warning}`)];
}
