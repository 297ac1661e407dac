/** Decides what a node does with its data directory. contents.ts gathers the input. */

/** The files of a node in one directory. */
export type NodeFiles =
  | "none"
  /** Only the record of a join that has not finished. */
  | "joining"
  /** A log or a snapshot, but no identity. */
  | "no-identity"
  | "complete";

export interface DirectoryContents {
  /** The node's files at the top of the data directory, where `quorate serve` keeps them. */
  readonly top:
    | NodeFiles
    /** A migration has started to move the files into `member/quorate`. */
    | "migrating"
    /** A migration has begun, and `member/` was then replaced or deleted. */
    | "abandoned";
  /** The node's files in `member/quorate`, or null if that directory does not exist. */
  readonly member: NodeFiles | null;
  /** The layout version of `member/`, or null if etcd has not been retired there. */
  readonly layout: number | null;
  readonly etcd:
    | "none"
    | "data"
    /** A log without a database. */
    | "log-only"
    /** The retirement of etcd passed the point of no return, and was interrupted. */
    | "retiring"
    /** The guard file is in place, so etcd cannot start. */
    | "retired";
  /** `member/quorate` has the record of a swap from etcd that has not finished. */
  readonly isSwapping: boolean;
  /** How etcd's data relates to a conversion by version 0.2.0, or null if there was none. */
  readonly oldConversion: LegacyConversion | null;
  /** The relative path of a file that belongs to another program, if any. */
  readonly foreignFile: string | null;
}

export type LegacyConversion =
  /** The node has not served a client, so etcd's data is still the current data. */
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
}

/** Which directory holds the node's files: the data directory itself, or `member/quorate`. */
export type NodeFilesLocation = "top" | "member";

/** A step that changes the directory. The decision is then made again. */
export type DirectoryRepair =
  /** Finishes the retirement of etcd, or writes a guard that is missing. */
  | "retire-etcd"
  /** Removes what an interrupted retirement left in `--wal-dir` before `member/` was replaced. */
  | "unblock-etcd"
  /** Moves the files at the top into `member/quorate`. */
  | "migrate"
  /** Moves the top-level files aside, because `member/` supersedes them. */
  | "set-aside";

export type StartupRefusal =
  | "newer-layout"
  | "two-nodes"
  | "etcd-beside-top"
  | "etcd-ran-again"
  | "etcd-beside-member"
  | "etcd-log-only"
  | "etcd-data-gone"
  | "no-identity"
  | "was-joining"
  | "foreign-file";

export type StartupDecision =
  | { readonly action: "create" | "open" | "join"; readonly location: NodeFilesLocation }
  | { readonly action: "convert" }
  | { readonly action: "repair"; readonly repair: DirectoryRepair }
  | { readonly action: "refuse"; readonly refusal: StartupRefusal };

/** The layout of `member/` that this version writes. */
export const LAYOUT_VERSION = 2;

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

/** The files at the top come from version 0.2.0, `quorate serve` or `quorate restore`. */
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
  if (layout !== null && etcd === "retired") {
    return contents.isSwapping ? { action: "convert" } : decideStart(files, "member", settings);
  }
  if (layout === null && etcd === "log-only") return refuse("etcd-log-only");
  // A conversion that the other members never agreed to may lack acknowledged writes.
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
