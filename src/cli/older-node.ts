/** Tells the user if a node's release is too old for a command. */
import about from "../../package.json" with { type: "json" };
import type { Caller } from "../client/transport/caller.ts";
import type { NodeStatus } from "../client/status.ts";
import { isOlderVersion } from "../lib/version.ts";
import { type CommandError, EXIT } from "./exit.ts";

const STATUS = { kind: "read", method: "GET", path: "/v1/status" } as const;
/** Every release refuses the routes, methods, parameters and fields that it does not know. */
const NOT_KNOWN =
  /ROUTE_NOT_FOUND|METHOD_NOT_ALLOWED|INVALID_PARAM: .*(unknown|no) (parameter|field)/;

/** Names the node and its release if that precedes this one. Null if the node does not tell. */
async function olderNode(caller: Caller): Promise<string | null> {
  const node = await caller.call<Partial<NodeStatus>>(STATUS).catch(() => null);
  const { name, version = about.version } = node ?? {};
  return isOlderVersion(version, about.version) ? `${name} runs Quorate ${version}` : null;
}

/** Extends the message of an error that an older node has returned for an unknown request. */
export async function adviseUpgrade(error: CommandError, caller: Caller): Promise<void> {
  if (error.exitCode !== EXIT.failed || !NOT_KNOWN.test(error.message)) return;
  const node = await olderNode(caller);
  if (node !== null) error.message += `; ${node}, which is too old for this command: upgrade it`;
}
