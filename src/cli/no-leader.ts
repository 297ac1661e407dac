/** Asks a node why it has no leader, for the commands whose own request does not tell. */
import type { Caller } from "../client/transport/caller.ts";
import { QuorateError } from "../client/error.ts";

const CALL = { kind: "once", method: "GET", path: "/v1/cluster/leader" } as const;

/** Returns null if the node has a leader or does not respond. By default, any endpoint is asked. */
export async function noLeaderError(
  caller: Caller,
  { endpoint, signal }: { readonly endpoint?: string; readonly signal?: AbortSignal } = {},
): Promise<QuorateError | null> {
  const response =
    endpoint === undefined
      ? caller.call(CALL, { signal })
      : caller.callOne(endpoint, CALL, { signal });
  const error = await response.catch((failure: unknown) => failure);
  return error instanceof QuorateError && error.code === "NO_LEADER" ? error : null;
}
