/**
 * Decides whether etcd applies a logged request, given the permissions and the NOSPACE alarm.
 *
 * Patch releases of etcd have added checks, and its files do not name the release. So each request
 * is evaluated as the strictest and the most lenient release would, and the results must agree.
 */
import { UnsupportedError } from "../files/limit-violations.ts";
import { authorizeCommand } from "../../core/kv/auth/authorize.ts";
import type { AuthInfo } from "../../core/kv/auth/users.ts";
import {
  NO_LEASE,
  type Operation,
  type Txn,
  flattenTxns,
} from "../../core/kv/commands/operation.ts";
import type { ReplicatedState } from "../../core/kv/state.ts";
import type { LoggedRequest } from "./requests.ts";

export interface AdmissionContext {
  readonly state: ReplicatedState;
  readonly author: AuthInfo | null;
  readonly hasNoSpace: boolean;
  /** The database is from etcd 3.6 or later. */
  readonly hasStorageVersion: boolean;
}

/**
 * Whether etcd would apply the request. Throws UnsupportedError if that depends on etcd's release.
 */
export function isAdmitted(request: LoggedRequest, context: AdmissionContext): boolean {
  const [strict, lenient] = verdictsOf(request, context);
  if (strict === lenient) return strict;
  throw new UnsupportedError("only some versions of etcd permit it");
}

function verdictsOf(request: LoggedRequest, given: AdmissionContext): readonly [boolean, boolean] {
  const { state, author, hasNoSpace } = given;
  const { users, leases } = state;
  // Any change to users or roles invalidates all key requests that were proposed before it.
  const isCurrent = !users.isEnabled || (author?.authRevision ?? 0) >= users.revision;
  const user = author && { ...author, authRevision: users.revision };
  const isRoot = users.refusalOf(user, "root") === null;
  switch (request.type) {
    case "txn": {
      const admits = (txn: Txn) =>
        !(hasNoSpace && hasPut(txn)) &&
        (isEmpty(txn) ||
          (isCurrent && authorizeCommand(state, { ...txn, type: "txn" }, user) === null));
      return [
        admits(request),
        admits(request.isSingle ? request : partCheckedByAllVersions(request)),
      ];
    }
    case "revoke": {
      if (leases.spanOf(request.id) === null) return [true, true];
      const strict = isCurrent && authorizeCommand(state, request, user) === null;
      // Since 3.6, and in late releases of earlier versions, root skips this check.
      return [strict || (isRoot && given.hasStorageVersion), strict || isRoot];
    }
    case "auth":
      return [isRoot, isRoot];
    case "grant":
      return [!hasNoSpace, !hasNoSpace];
    case "compact":
    case "checkpoint":
    case "alarm":
      return [true, true];
  }
}

function isEmpty({ compares, success, failure }: Txn): boolean {
  return compares.length + success.length + failure.length === 0;
}

function hasPut(txn: Txn): boolean {
  const operations = flattenTxns(txn).flatMap(({ success, failure }) => [...success, ...failure]);
  return operations.some(({ type }) => type === "put");
}

/**
 * Returns the part of a transaction whose permissions every etcd release checks. Older releases
 * ignore nested transactions, and the lease and `prev_kv` of a put.
 */
function partCheckedByAllVersions({ compares, success, failure }: Txn): Txn {
  const reduce = (operation: Operation): Operation[] => {
    if (operation.type === "txn") return [];
    if (operation.type !== "put") return [operation];
    return [{ ...operation, lease: NO_LEASE, returnPrevious: false }];
  };
  return { compares, success: success.flatMap(reduce), failure: failure.flatMap(reduce) };
}
