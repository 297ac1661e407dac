/** Decides what a node does with its data directory. contents.ts gathers the input. */

/** Which of a node's files a directory contains. */
export type NodeFiles =
  | "none"
  /** The directory holds only the record of an unfinished attempt to join a cluster. */
  | "joining"
  /** The directory holds a log or a snapshot, but no identity file. */
  | "no-identity"
  | "complete";

export interface DirectoryContents {
  /** The node's files at the top of the data directory, where `quorate serve` keeps them. */
  readonly top:
    | NodeFiles
    /** A migration has started to move the files into `member/quorate`. */
    | "migrating"
    /** A migration was started, but `member/` has since been replaced or deleted. */
    | "abandoned";
  /** The node's files in `member/quorate`, or null if that directory does not exist. */
  readonly member: NodeFiles | null;
  /**
   * The version in `layout.json`, or null if that file does not exist. The file is written once
   * etcd can no longer start on this directory.
   */
  readonly layout: number | null;
  readonly etcd:
    | "none"
    | "data"
    /** etcd's WAL exists, but its database does not. */
    | "log-only"
    /**
     * Moving etcd's files aside was interrupted after the point of no return, and must be finished.
     */
    | "retiring"
    /** The guard has replaced etcd's database, so etcd cannot start. */
    | "retired";
  /** Whether the guard is that of layout 2, or its installation was interrupted. */
  readonly isGuardIncomplete: boolean;
  /** Whether someone has copied a file into the guard, probably to restore it. */
  readonly hasFileInGuard: boolean;
  /** Whether `member/quorate` records a conversion of etcd's data that has not finished. */
  readonly isSwapping: boolean;
  /** Whether a removed member's files were set aside, and its successor's are not yet in place. */
  readonly isSuccessorPending: boolean;
  /** Whether `member/quorate` was deleted or emptied. */
  readonly isDataDeleted: boolean;
  /**
   * If version 0.2.0 converted this directory, what has happened to etcd's data since. Otherwise
   * null.
   */
  readonly oldConversion: LegacyConversion | null;
  /** The relative path of a file that belongs to another program, if any. */
  readonly foreignFile: string | null;
}

export type LegacyConversion =
  /** The converted node never served a client, so etcd's data is still current. */
  | "unfinished"
  /** etcd's data is unchanged since the conversion, or has been deleted. */
  | "unchanged"
  /** etcd's data was restored from a snapshot, and etcd has not run on it. */
  | "restored"
  | "changed";

export interface StartupSettings {
  readonly convertsEtcdData: boolean;
  /** Whether a new node joins a cluster instead of creating one. */
  readonly joins: boolean;
  /** Whether a new node has neither another member nor a backup to get data from. */
  readonly startsEmpty: boolean;
}

/** Which directory holds the node's files: the data directory itself, or `member/quorate`. */
export type NodeFilesLocation = "top" | "member";

/** A step that changes the directory. After each step, the startup decision is made again. */
export type DirectoryRepair =
  /** Finishes moving etcd's files aside, or installs the guard if it is missing. */
  | "retire-etcd"
  /** Migrates layout 2, or finishes an interrupted change of the layout. */
  | "update-layout"
  /**
   * Removes the entry that blocks etcd's WAL. It stays behind in `--wal-dir` if the conversion was
   * interrupted and `member/` was then replaced.
   */
  | "unblock-etcd"
  /** Moves the node's files from the top of the data directory into `member/quorate`. */
  | "migrate"
  /** Makes `member/rejoining` the node's directory. */
  | "finish-rejoin"
  /** Moves the top-level files aside, because `member/` supersedes them. */
  | "set-aside";

export type StartupRefusal =
  | "newer-layout"
  | "two-nodes"
  | "etcd-beside-top"
  | "etcd-ran-again"
  | "etcd-beside-member"
  | "file-in-guard"
  | "etcd-log-only"
  | "etcd-data-gone"
  | "data-deleted"
  | "no-identity"
  | "was-joining"
  | "foreign-file";

export type StartupDecision =
  | { readonly action: "create" | "open" | "join"; readonly location: NodeFilesLocation }
  | { readonly action: "convert" }
  | { readonly action: "repair"; readonly repair: DirectoryRepair }
  | { readonly action: "refuse"; readonly refusal: StartupRefusal };

/** The layout of `member/` that this version writes. */
export const LAYOUT_VERSION = 3;

const repair = (step: DirectoryRepair): StartupDecision => ({ action: "repair", repair: step });
const refuse = (refusal: StartupRefusal): StartupDecision => ({ action: "refuse", refusal });

export function decideStartup(
  contents: DirectoryContents,
  settings: StartupSettings,
): StartupDecision {
  const { top, member, layout, etcd, oldConversion } = contents;
  // `quorate serve` keeps the layout of a directory that `quorate etcd` has used.
  const usesMember =
    settings.convertsEtcdData ||
    member !== null ||
    oldConversion !== null ||
    top === "migrating" ||
    top === "abandoned";
  if (!usesMember) return decideAtTop(top, contents, settings);
  if (layout !== null && layout > LAYOUT_VERSION) return refuse("newer-layout");
  if (contents.hasFileInGuard) return refuse("file-in-guard");
  if (etcd === "retiring") return repair(member === null ? "unblock-etcd" : "retire-etcd");
  if (top === "abandoned") return repair("set-aside");
  if (top === "migrating") return repair("migrate");
  if (top !== "none" || oldConversion !== null) return decideMigration(contents);
  return decideInMember(contents, settings);
}

function decideAtTop(
  files: NodeFiles,
  { foreignFile }: DirectoryContents,
  settings: StartupSettings,
): StartupDecision {
  // Refuse to start empty next to another program's data: the node would look ready but have no
  // keys.
  if (files !== "complete" && foreignFile !== null) return refuse("foreign-file");
  return decideStart(files, "top", settings);
}

/**
 * Decides what to do with node files at the top of the data directory, where version 0.2.0,
 * `quorate serve` and `quorate restore` put them.
 */
function decideMigration(contents: DirectoryContents): StartupDecision {
  const { top, member, layout, etcd, oldConversion } = contents;
  // Ignore files in `member/` from an unfinished conversion, or from the partial move of a node
  // without an identity.
  const hasFiles =
    top === "complete" ? member !== null && member !== "none" : member === "complete";
  if (hasFiles && (layout !== null || etcd === "retired")) return refuse("two-nodes");
  if (etcd !== "data") return repair("migrate");
  if (oldConversion === "unchanged") return repair("migrate");
  if (oldConversion === "changed") return refuse("etcd-ran-again");
  if (oldConversion !== null || top === "joining") return repair("set-aside");
  return refuse("etcd-beside-top");
}

function decideInMember(contents: DirectoryContents, settings: StartupSettings): StartupDecision {
  const { layout, etcd } = contents;
  const files = contents.member ?? "none";
  if (etcd === "data")
    return layout === null ? { action: "convert" } : refuse("etcd-beside-member");
  if (contents.isSuccessorPending) return repair("finish-rejoin");
  if (contents.isDataDeleted && settings.startsEmpty) return refuse("data-deleted");
  if (layout !== null && etcd === "retired") {
    if (layout < LAYOUT_VERSION || contents.isGuardIncomplete) return repair("update-layout");
    return contents.isSwapping ? { action: "convert" } : decideStart(files, "member", settings);
  }
  if (layout === null && etcd === "log-only") return refuse("etcd-log-only");
  // etcd's data was deleted before the members agreed on the conversion. The converted files may
  // lack acknowledged writes, so the node must not start on them.
  if (layout === null && etcd === "none" && files !== "none") return refuse("etcd-data-gone");
  return repair("retire-etcd");
}

function decideStart(
  files: NodeFiles,
  location: NodeFilesLocation,
  { joins }: StartupSettings,
): StartupDecision {
  if (files === "complete") return { action: "open", location };
  if (files === "no-identity") return refuse("no-identity");
  if (joins) return { action: "join", location };
  return files === "joining" ? refuse("was-joining") : { action: "create", location };
}
