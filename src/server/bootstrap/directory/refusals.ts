/** The messages for data directories on which a node refuses to start. */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { numberedSteps, printable } from "../../../lib/text.ts";
import { rebuildStep } from "../diagnosis/advice.ts";
import type { MemberPaths } from "./member-directory.ts";
import { JOIN_FILE } from "./file-names.ts";
import type { DirectoryContents, StartupRefusal } from "./startup-decision.ts";

/** Limits the name of a foreign file in a message. */
const PATH_CHARS_MAX = 200;

export function refusalMessage(
  refusal: StartupRefusal,
  paths: MemberPaths,
  { member: inMember = null, foreignFile }: Partial<DirectoryContents> = {},
): string {
  const { dataDir, member, quorate, snap, etcd } = paths;
  const hasBoth = `${dataDir} has data of both etcd and Quorate`;
  const ranAgain = `${dataDir} was used by etcd again after Quorate had converted it`;
  const choose = (etcdFiles: string, quorateFiles: string) =>
    `, and each may have writes that the other lacks. To keep Quorate's data, move ${etcdFiles} ` +
    `away. To convert etcd's data, move ${quorateFiles} away. Do the same on all members`;
  const chooseAtTop = choose(member, "the files beside that folder");
  const messages: Record<StartupRefusal, string> = {
    "newer-layout": `${member} was written by a newer version of Quorate`,
    "two-nodes":
      `${dataDir} has the files of one node, and ${quorate} has those of another: move either ` +
      `${member} or the files beside it away`,
    "etcd-beside-top": hasBoth + chooseAtTop,
    "etcd-ran-again": ranAgain + chooseAtTop,
    "etcd-beside-member": hasBoth + choose(snap, quorate),
    "file-in-guard":
      `a file was copied into the directory ${etcd.database}, where it has no effect. To restore ` +
      `a snapshot, run etcdutl snapshot restore, and replace ${member} by the result. To keep ` +
      "this member's data, move the file away",
    "etcd-log-only":
      `etcd's log is in ${etcd.wal}, but its database ${etcd.database} is missing: put the ` +
      "database back, or move the log away to start with an empty member",
    "etcd-data-gone":
      `the conversion in ${quorate} is unfinished, and etcd's data is gone: put it back, or ` +
      `move ${member} away to start with an empty member`,
    "data-deleted": `${deletedDataMessage(paths)}. ${numberedSteps(deletedDataSteps(paths))}`,
    "no-identity":
      `${inMember === null ? dataDir : quorate} has a log or a snapshot, but no identity.json: ` +
      "put that file back if you have its latest version",
    "was-joining":
      `${dataDir} belongs to a node that was about to join a cluster: start it with --join ` +
      `again (or --initial-cluster-state existing), or remove ${JOIN_FILE} from ` +
      `${inMember === null ? "it" : quorate} to create a new cluster`,
    "foreign-file":
      `${foreignFileMessage(dataDir, foreignFile ?? "")}, but is not a Quorate data directory: ` +
      "choose an empty --data-dir" +
      (/(^|\/)member(\/|$)/.test(foreignFile ?? "")
        ? ". To convert the data of etcd, start with quorate etcd"
        : ""),
  };
  return messages[refusal];
}

export function deletedDataMessage({ quorate }: MemberPaths): string {
  return `this member has run before, but its data in ${quorate} is missing`;
}

function deletedDataSteps(paths: MemberPaths): readonly string[] {
  const { dataDir, member, quorate, snap, etcd, retired } = paths;
  const convertAgain =
    "Or convert etcd's old data again on all members, and lose every write since the swap. " +
    `Create ${etcd.wal}, and move the files of ${retired.wal} there. ` +
    `Delete ${snap} and any ${quorate}. ` +
    `Move ${dirname(retired.database)} to ${snap}`;
  return [
    "If you have moved that folder, put it back in place of any new one",
    `If other members accept writes, they have the data. ${rebuildStep(dataDir, true)}`,
    `Otherwise move ${dataDir} away, and restore a backup`,
    ...(existsSync(retired.database) && existsSync(retired.wal) ? [convertAgain] : []),
    `To accept an empty store instead, move ${member} away`,
  ];
}

export function foreignFileMessage(dataDir: string, file: string): string {
  return `${dataDir} contains ${printable(file, PATH_CHARS_MAX)}`;
}
