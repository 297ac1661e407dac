/**
 * Lets a member that was converted from etcd start only when all voters have the same data.
 *
 * A majority would not be enough: the one that was stopped last may alone have an acknowledged
 * write. And as long as no member has started, the operator can simply start etcd again. The id of
 * the cluster contains a hash of the data, so a member with other data refuses every request.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeId } from "../raft/types.ts";
import { StorageError } from "../storage/storage-error.ts";
import { PeerCallError } from "../transport/peer-link.ts";
import type { KvStore } from "../kv/store.ts";
import type { HttpTransport } from "../transport/http-transport.ts";
import type { LocalIdentity } from "./local-identity.ts";
import type { Log } from "../process/log.ts";

const PAUSE_MS = 200;
const HELLO_TIMEOUT_MS = 1_000;
const REPORT_MS = 10_000;
/** A member that has found a difference stays for so long, so that the others find it too. */
const LINGER_MS = 3_000;

interface ConvertedMember {
  readonly self: LocalIdentity;
  readonly transport: HttpTransport;
  readonly store: KvStore;
}

/** Rejects with StorageError if a member has other data, and with AbortError. */
export async function awaitEqualData(
  { self, transport, store }: ConvertedMember,
  { log, signal }: { readonly log: Log; readonly signal: AbortSignal },
): Promise<void> {
  const missing = new Set(self.bootstrap.voters.filter((id) => id !== self.id));
  const different = new Set<NodeId>();
  let isKnown = false;
  let reportAt = 0;
  const ask = async (peer: NodeId) => {
    try {
      const { knowsAnother } = await transport.calls.hello(peer, null, HELLO_TIMEOUT_MS);
      isKnown ||= knowsAnother;
      missing.delete(peer);
    } catch (error) {
      if (!(error instanceof PeerCallError)) throw error;
      if (error.refusal === "CLUSTER_MISMATCH") different.add(peer);
    }
  };
  for (;;) {
    await Promise.all([...missing].map(ask));
    if (different.size > 0) break;
    // A node that was converted a second time recovers from the running cluster.
    if (missing.size === 0 || isKnown) return;
    if (performance.now() >= reportAt) {
      reportAt = performance.now() + REPORT_MS;
      log.info(
        `waiting for ${[...missing].join(", ")}, to compare the data from etcd: stop etcd and ` +
          "start Quorate on every member. If one is lost, start etcd again and remove it first",
      );
    }
    await sleep(PAUSE_MS, undefined, { signal });
  }
  await sleep(LINGER_MS, undefined, { signal });
  throw new StorageError(
    `the data from etcd differs between this member (revision ${store.revision}) and ` +
      `${[...different].join(", ")}, as after a write or the expiry of a lease between their ` +
      "stops. Start etcd again on all members, stop its clients, stop all members at the same " +
      "time, and start Quorate. Or restore every member from one snapshot with quorate restore",
  );
}
