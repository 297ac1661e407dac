/**
 * A member's status during the swap from etcd. It is saved in the data directory and sent to the
 * other members, in both cases as JSON.
 */
import { z } from "zod";
import { hexId } from "../../../service/members/member-ids.nodejs.ts";
import type { EtcdMember } from "../../../etcd/files/member-records.ts";
import { isPlainName } from "../../../lib/text.ts";
import type { ReadableDisk } from "../../../core/storage/disk.ts";
import type { PeerHandlers } from "../../../net/peer/wire/peer-calls.ts";
import { jsonOrNull } from "../../../lib/json.nodejs.ts";

export const SWAP_FILE = "etcd-swap.json";

/** A member that swaps sends this instead of its status to a member that it waits for. */
export const AWAITED_REPLY = Buffer.from("awaited\n");

const count = z.int().nonnegative();
/** An id of etcd, in the format of `hexId`. */
const id = z.string().regex(/^[0-9a-f]{16}$/);
const position = z.object({ term: count, index: count });
const members = z.array(
  z.object({
    id,
    name: z.string(),
    peerUrls: z.array(z.string()),
    clientUrls: z.array(z.string()),
    isLearner: z.boolean(),
  }),
);

/** Describes the files that etcd left on one member. */
const report = z.object({
  clusterId: id,
  memberId: id,
  /** Raft's current term. */
  term: count,
  /** The last entry of the log. */
  last: position,
  /** The cluster's members as of the last entry. */
  members,
  /** The last entry that is in the database. */
  applied: count,
  /** Whether the log has all entries after `applied`. */
  isComplete: z.boolean(),
  /** The revision of the database, and a hash of its keys at that revision. */
  revision: count,
  keysHash: z.string(),
});

/** Describes the new cluster's initial state, which one member built from its database and log. */
const plan = z.object({
  /** Quorate's cluster id, which is unique to each plan. */
  cluster: z.string().refine(isPlainName),
  source: id,
  /** The state includes etcd's log up to this entry. */
  last: position,
  members,
  /** The highest term of the voters. */
  term: count,
  /** Cluster time of the state. */
  time: z.number().nonnegative(),
  /** The snapshot file with the state. */
  file: z.object({ bytes: count, sha256: z.string() }),
});

const status = z.union([
  z.object({ report, stage: z.literal("waiting"), plan: z.null() }),
  z.object({ report, stage: z.literal("failed"), plan: z.null(), reason: z.string() }),
  /**
   * `prepared`: the member has the state on disk, and etcd can still start. `retired`: etcd cannot.
   * `running`: the swap is complete on this member.
   */
  z.object({ report, stage: z.enum(["prepared", "retired", "running"]), plan }),
]);

export type LogPosition = z.output<typeof position>;
export type SwapMember = z.output<typeof members>[number];
export type MemberReport = z.output<typeof report>;
export type SwapPlan = z.output<typeof plan>;
export type SwapStatus = z.output<typeof status>;

export function swapMembersOf(etcdMembers: readonly EtcdMember[]): SwapMember[] {
  return etcdMembers.map(({ peerUrls, clientUrls, ...member }) => {
    return {
      ...member,
      id: hexId(member.id),
      peerUrls: [...peerUrls],
      clientUrls: [...clientUrls],
    };
  });
}

export function etcdMembersOf(swapMembers: readonly SwapMember[]): EtcdMember[] {
  return swapMembers.map((member) => ({ ...member, id: BigInt(`0x${member.id}`) }));
}

export function encodeStatus(value: SwapStatus): Uint8Array {
  return Buffer.from(`${JSON.stringify(value)}\n`);
}

/** Returns null if the bytes are not a valid status. */
export function decodeStatus(bytes: Uint8Array): SwapStatus | null {
  return status.safeParse(jsonOrNull(Buffer.from(bytes).toString())).data ?? null;
}

/** Returns null if the status file is missing or damaged. */
export function readStatus(disk: ReadableDisk): SwapStatus | null {
  return disk.list().includes(SWAP_FILE) ? decodeStatus(disk.read(SWAP_FILE)) : null;
}

export function isSwapUnfinished(disk: ReadableDisk): boolean {
  return (readStatus(disk)?.stage ?? "running") !== "running";
}

/** The handler of the call `swap` on a running node of this cluster. */
export function finalStatusHandler(disk: ReadableDisk, cluster: string): PeerHandlers["swap"] {
  const saved = readStatus(disk);
  return statusHandler(() => (saved?.plan?.cluster === cluster ? saved : null));
}

/**
 * Creates the handler that reports this member's status. It responds with an empty body unless the
 * caller knows etcd's cluster id.
 */
export function statusHandler(current: () => SwapStatus | null): PeerHandlers["swap"] {
  return (_sender, clusterId) => {
    const own = current();
    return own?.report.clusterId === clusterId ? encodeStatus(own) : new Uint8Array();
  };
}
