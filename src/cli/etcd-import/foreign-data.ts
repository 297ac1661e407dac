/** Refuses an import that would harm keys that did not come from etcd. */
import { createClient } from "@connectrpc/connect";
import type { Key } from "../../core/kv/mvcc/key.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import { quoteName } from "../../etcd/files/limit-violations.ts";
import { Lease } from "../../etcd/proto/etcd_pb.ts";
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import { byteString } from "../../lib/bytes.ts";
import { CommandError, EXIT } from "../exit.ts";
import { pluralize } from "../output/units.ts";
import type { ImportSource } from "./source.ts";
import type { ImportTarget } from "./target.ts";

interface Sides {
  readonly source: ImportSource;
  readonly target: ImportTarget;
}

/** A lease of the target that has the ID of one in etcd. Keys are byte strings. */
interface TargetLease {
  readonly id: LeaseId | string;
  readonly keys: readonly string[];
  readonly readKeysInEtcd: () => Promise<readonly string[]>;
}

export function refuseForeignKeys(keys: readonly Key[]): void {
  if (keys.length === 0) return;
  throw new CommandError(
    `this cluster has ${pluralize(keys.length, "key")} that etcd does not have, such as ` +
      `${keys.slice(0, 3).map(quoteName).join(", ")}, so nothing was imported: choose a --prefix ` +
      "without them, or let --delete-extra delete them",
    EXIT.failed,
  );
}

/** Like `refuseForeignLease`, but reads only the leases that the target has. */
export async function refuseForeignLeases(
  sides: Sides,
  prefix: string,
  ids: Iterable<LeaseId>,
): Promise<void> {
  const wanted = new Map([...ids].map((id) => [String(id), id]));
  if (wanted.size === 0 || !(await sides.target.hasDataOutside(prefix))) return;
  for await (const lease of sides.target.leases.list()) {
    const id = wanted.get(String(lease.id));
    if (id !== undefined) await refuseForeignLease(sides, prefix, id);
  }
}

/** Like `refuseLeaseOfOthers`, for a lease that is read from both sides. */
export async function refuseForeignLease(
  { source, target }: Sides,
  prefix: string,
  id: LeaseId,
): Promise<void> {
  if (prefix === "") return;
  const readKeysInEtcd = async (): Promise<string[]> => {
    const request = { ID: BigInt.asIntN(64, BigInt(id)), keys: true };
    const { keys } = await source.call((transport, options) => {
      return createClient(Lease, transport).leaseTimeToLive(request, options);
    });
    return keys.map((key) => byteString(key));
  };
  await refuseLeaseOfOthers(prefix, { id, keys: await target.keysOfLease(id), readKeysInEtcd });
}

/**
 * The keys of a lease expire together, so its ID must not belong to other keys of the target. A
 * lease that has any of its keys in etcd too was copied by an earlier import.
 */
export async function refuseLeaseOfOthers(
  prefix: string,
  { id, keys, readKeysInEtcd }: TargetLease,
): Promise<void> {
  const start = textToByteString(prefix);
  const outside = keys.find((key) => !key.startsWith(start));
  if (outside === undefined) return;
  const theirs = new Set(await readKeysInEtcd());
  if (keys.some((key) => theirs.has(key))) return;
  throw new CommandError(
    `lease ${id} of etcd cannot be imported, as ${quoteName(outside)} has a lease with that ` +
      "ID in this cluster: move the keys of one side to a new lease, and import again",
    EXIT.failed,
  );
}
