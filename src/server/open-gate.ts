/**
 * Lets clients in after a start, when the node knows who may do what. Until then its state may lack
 * users or changes of their rights: those in the log since its snapshot, and those that were made
 * while the node was down. A stale read would ask no other node.
 */
import { decodeType } from "../kv/commands/command.ts";
import { MalformedError } from "../lib/bytes.ts";
import type { OpenNode } from "../node/open-node.ts";
import type { Gate } from "../service/gate.ts";
import type { KvService } from "../service/kv-service.ts";
import { pendingCommands } from "./pending-commands.ts";

interface Started {
  readonly opened: Pick<OpenNode<unknown>, "raft">;
  readonly service: KvService;
}

/**
 * Clients wait for so many election timeouts, and are then told why. A node that has heard no
 * leader until then serves the state that it has, for stale reads.
 */
const PATIENCE = 4;

/** Opens the gate when the node has caught up, or hears no leader and lacks nothing it knows of. */
export function openGate(gate: Gate, { opened, service }: Started, electionMs: number): void {
  const waiting: (() => void)[] = [];
  const defer = (run: () => void) => service.scheduler.defer("requests queued during startup", run);
  const endWait = () => {
    gate.catchingUp = null;
    for (const release of waiting.splice(0)) defer(release);
  };
  const open = () => {
    clearTimeout(timer);
    gate.waitsFor = null;
    gate.serve(service, defer);
  };
  const timer = setTimeout(() => {
    const isAlone = service.raftStatus().lastContactMs === null;
    if (isAlone && ![...pendingCommands(opened)].some(isAboutUsers)) open();
    else endWait();
  }, PATIENCE * electionMs).unref();
  gate.catchingUp = () => new Promise((resolve) => waiting.push(resolve));
  gate.whenStarted(endWait);
  gate.waitsFor = "a leader, to confirm current permissions";
  service.whenCaughtUp(open);
}

function isAboutUsers(bytes: Uint8Array): boolean {
  try {
    return decodeType(bytes) === "auth";
  } catch (error) {
    // It ends the node when it is applied, with an error that says more.
    if (error instanceof MalformedError) return true;
    throw error;
  }
}
