/** Refuses an import that would harm keys that did not come from etcd. */
import { createClient } from "@connectrpc/connect";
import type { Key } from "../../core/kv/mvcc/key.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import { quoteName } from "../../etcd/files/limit-violations.ts";
import { Lease } from "../../etcd/proto/etcd_pb.ts";
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import { byteString } from "../../lib/bytes.ts";
import { CommandError, EXIT } from "../exit.ts";
import { pluralize } from "../units.ts";
import type { ImportSource } from "./source.ts";
import type { ImportTarget } from "./target.ts";

export function refuseForeignKeys(keys: readonly Key[]): void {
  if (keys.length === 0) return;
  throw new CommandError(
    `this cluster has ${pluralize(keys.length, "key")} that etcd does not have, such as ` +
      `${keys.slice(0, 3).map(quoteName).join(", ")}, so nothing was imported: choose a --prefix ` +
      "without them, or let --delete-extra delete them",
    EXIT.failed,
  );
}

/**
 * An import sets the deadlines of its leases, so their IDs must not belong to other keys of the
 * target. A lease that has one of those keys in etcd too was copied with another prefix.
 */
export async function refuseForeignLeases(
  { source, target }: { readonly source: ImportSource; readonly target: ImportTarget },
  prefix: string,
  ids: Iterable<LeaseId>,
): Promise<void> {
  const wanted = new Set([...ids].map(String));
  if (wanted.size === 0 || !(await target.hasDataOutside(prefix))) return;
  const start = textToByteString(prefix);
  for await (const { id } of target.leases.list()) {
    if (!wanted.has(String(id))) continue;
    const signedId = BigInt.asIntN(64, BigInt(id));
    const outside = (await target.keysOfLease(signedId)).filter((key) => !key.startsWith(start));
    if (outside[0] === undefined) continue;
    const { keys } = await source.call((transport, options) => {
      return createClient(Lease, transport).leaseTimeToLive({ ID: signedId, keys: true }, options);
    });
    const theirs = new Set(keys.map((key) => byteString(key)));
    if (outside.some((key) => theirs.has(key))) continue;
    throw new CommandError(
      `lease ${id} of etcd has the ID of the lease of ${quoteName(outside[0])} in this cluster, ` +
        "so nothing was imported: move the keys of one side to a new lease",
      EXIT.failed,
    );
  }
}
