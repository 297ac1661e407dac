/** What `quorate history` needs from a source of changes, and the cluster as such a source. */
import { Buffer } from "node:buffer";
import type { RestorePoint } from "../../backup/reading/backup-content.ts";
import { QuorateError } from "../../client/error.ts";
import { mayBeRenewal, RenewalFinder } from "./lock-renewals.ts";
import { createGatewayClient } from "../etcd-gateway.ts";
import { CommandError, EXIT } from "../exit.ts";
import { historyAt, timesOf } from "./revision-times.ts";
import { type Session, warn } from "../session.ts";
import type { PointInTime } from "../times.ts";
import type { Change } from "../change-output.ts";

export interface HistoryQuery {
  readonly key: string | undefined;
  readonly prefix?: string;
  readonly since?: PointInTime;
  readonly to?: RestorePoint;
  readonly prev?: boolean;
}

export interface HistorySource {
  /** In revision order. */
  readonly changes: AsyncIterable<Change>;
  /** The times of up to 400 changes, in Unix milliseconds; null if unknown. */
  timesOf(changes: readonly Change[]): Promise<readonly (number | null)[]>;
  /** Whether the change that `changes` has just yielded is known to be the renewal of a lock. */
  isRenewal(change: Change): Promise<boolean>;
}

/** Rejects with QuorateError. */
export async function clusterHistory(
  { client, caller, access }: Session,
  { key, prefix, since, to, prev: previous }: HistoryQuery,
): Promise<HistorySource> {
  const { revision: last, oldest_revision: oldest } = await historyAt(caller, to);
  const wanted = since && (await historyAt(caller, since).catch(nullIfCompacted));
  const start = startAfter(wanted === null ? null : wanted?.revision, oldest);
  // Start at the node that has just responded.
  const [all, first] = [access.endpoints, caller.currentIndex];
  const endpoints = [...all.slice(first), ...all.slice(0, first)];
  const gateway = createGatewayClient({ ...access, endpoints });
  const renewals = new RenewalFinder({
    watch: (create, signal) => gateway.watch(create, signal),
    timeoutMs: access.timeoutMs,
    // Each watch uses the next endpoint. A node may end the first one because it was left unread.
    attempts: access.endpoints.length + 1,
  });
  async function* changesAfter(revision: number): AsyncGenerator<Change, void> {
    for await (const event of client.watch({ key, prefix, since: revision, previous })) {
      if (event.type === "reset") {
        throw new CommandError("the history was compacted meanwhile: try again", EXIT.failed);
      }
      if (event.revision > last || (event.type === "progress" && event.revision === last)) return;
      if ("key" in event) yield event;
    }
  }
  async function* changes(): AsyncGenerator<Change, void> {
    try {
      yield* changesAfter(start);
    } catch (error) {
      // After a restore, a watch cannot start before the oldest revision, which changed no key.
      if (start >= oldest) throw error;
      yield* changesAfter(nullIfCompacted(error) ?? oldest);
    } finally {
      renewals.close();
    }
  }
  return {
    changes: changes(),
    timesOf: (all) =>
      timesOf(
        caller,
        all.map(({ revision }) => revision),
      ),
    async isRenewal(change) {
      if (change.type !== "put") return false;
      const key = Buffer.from(change.key, change.keyEncoding).toString("latin1");
      return mayBeRenewal(key, change.version) && renewals.isRenewal(key, change.revision);
    },
  };
}

/** `wanted` is the revision that `--since` selects, or null if that is before the history. */
function startAfter(wanted: number | null | undefined, oldest: number): number {
  const isCut = wanted !== undefined && (wanted ?? 0) < oldest - 1;
  if (isCut)
    warn(`the changes before revision ${oldest} are compacted: search the backups with --from`);
  return Math.max(wanted ?? 0, oldest - 1);
}

function nullIfCompacted(error: unknown): null {
  if (error instanceof QuorateError && error.code === "REVISION_COMPACTED") return null;
  throw error;
}
