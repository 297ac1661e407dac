/** Looks ahead in the log, as a node applies nothing after a start until it hears a leader. */
import type { OpenNode } from "../node/open-node.ts";
import { asIndex } from "../raft/types.ts";

/** The encoded commands that are not applied yet, in order. */
export function* pendingCommands({ raft }: Pick<OpenNode<unknown>, "raft">): Generator<Uint8Array> {
  const { log } = raft.core;
  for (let at = log.applied + 1; at <= log.lastIndex; at++) {
    const { kind, data } = log.entryAt(asIndex(at));
    if (kind === "command") yield data;
  }
}
