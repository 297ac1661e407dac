/** Asks the other founders whether a node with a new data directory may start. */
import { setTimeout as sleep } from "node:timers/promises";
import { type HelloResponse, mayStart, type NodeIdentity } from "../../core/driver/identity.ts";
import type { NodeId } from "../../core/raft/types.ts";
import { StorageError } from "../../core/storage/storage-error.ts";

const RETRY_STEP_MS = 10;
const RETRY_MAX_MS = 200;

/** The pause after a round of calls to the other founders, which often start a moment later. */
export function retryDelayMs(round: number): number {
  return Math.min((round + 1) * RETRY_STEP_MS, RETRY_MAX_MS);
}

export interface FirstStartCheck {
  readonly identity: NodeIdentity;
  readonly voters: readonly NodeId[];
  /** Resolves to null if the peer does not respond. */
  readonly hello: (peer: NodeId) => Promise<PeerHello | null>;
  /** Called once, if the first round yields too few responses. */
  readonly onWaiting: () => void;
  /** A process that was in contact within this time is considered to be running. */
  readonly inUseMs: number;
}

interface PeerHello extends HelloResponse {
  readonly silentMs: number | null;
}

/**
 * Asks the other voters whether a node with a new data directory may start. Resolves to `new` on a
 * real first start, and to `lost` if the node had another directory and must recover. Rejects with
 * StorageError if the other directory is in use, and with AbortError when the signal fires.
 */
export async function checkFirstStart(
  check: FirstStartCheck,
  signal: AbortSignal,
): Promise<"new" | "lost"> {
  const { identity, voters, hello, onWaiting, inUseMs } = check;
  const { id } = identity;
  const others = voters.filter((voter) => voter !== id);
  const responses = new Map<NodeId, PeerHello>();
  let knownAt: number | null = null;
  for (let round = 0; ; round++) {
    await Promise.all(
      others.map(async (peer) => {
        const response = await hello(peer);
        if (response !== null) responses.set(peer, response);
      }),
    );
    const decision = mayStart(voters, responses);
    if (decision === "yes") return "new";
    if (decision === "lost") {
      const silent = [...responses.values()].map(({ silentMs }) => silentMs ?? inUseMs);
      if (Math.min(...silent) >= inUseMs) return "lost";
      knownAt ??= performance.now();
      if (performance.now() - knownAt > IN_USE_FACTOR * inUseMs) throw nameInUseError(id);
    } else if (round === 0) {
      onWaiting();
    }
    await sleep(retryDelayMs(round), undefined, { signal });
  }
}

export function waitingMessage({ id, bootstrap }: Pick<NodeIdentity, "id" | "bootstrap">): string {
  const others = bootstrap.members.filter((member) => member.id !== id);
  const list = others.map((member) => `${member.id} (${member.peerUrl})`).join(", ");
  return `waiting for the other members before the first start: ${list}`;
}

/** The name is in use if the other process is still active after this multiple of `inUseMs`. */
const IN_USE_FACTOR = 3;

function nameInUseError(id: NodeId): StorageError {
  return new StorageError(
    `${id} is already running with another data directory: choose another --name, or stop the ` +
      "other node",
  );
}
