/**
 * Quarantine: a node with a wrong state answers no client, and takes no part in the cluster. A file
 * keeps it so after a restart, which would read snapshots of the wrong state.
 */
import { QUARANTINE_FILE } from "../node/identity.ts";
import { byteString, bytesOf } from "../lib/bytes.ts";
import { printable } from "../lib/text.ts";
import type { Gate } from "../service/gate.ts";
import { nodeClock } from "../lib/node-clock.ts";
import { type MemberDigests, DivergenceCheck } from "../cluster/divergence.ts";
import { replaceFile } from "../storage/disk.ts";
import type { Parts } from "./parts.ts";
import type { Log } from "../process/log.ts";
import { throttled } from "../process/throttle.ts";

/** Limits the text from the file, which may be damaged. */
const REASON_CHARACTERS_MAX = 80;
const CURE =
  "stop it, move its data directory aside, start it again with --join <the URL of another node>";

export interface Quarantined {
  readonly parts: Parts;
  readonly gate: Gate;
  /** Closes the connections of all clients. */
  readonly cutClients: () => void;
}

/**
 * Puts this node into quarantine if the file exists, or as soon as its state is wrong. Returns how
 * to do so for another reason.
 */
export function watchOverState(target: Quarantined, log: Log): (why: string) => void {
  const { disk, service } = target.parts;
  const enter = (what: string) => {
    const line = `this node's state differs from the majority's (${what}): ${CURE}`;
    quarantine(target, line);
    log.error(line);
  };
  if (disk.list().includes(QUARANTINE_FILE)) {
    enter(printable(byteString(disk.read(QUARANTINE_FILE)).trim(), REASON_CHARACTERS_MAX));
  }
  const begin = (where: string) => {
    if (target.gate.quarantined !== null) return;
    enter(where);
    const file = { name: QUARANTINE_FILE, bytes: bytesOf(`${where}\n`) };
    replaceFile(disk, file, () =>
      log.error("the quarantine is saved on disk, and persists across restarts"),
    );
  };
  service.consistencyCheck.onCorruption(begin);
  return begin;
}

/** Compares the states of all members while this node leads. Returns how to stop. */
export function startDivergenceCheck(parts: Parts, log: Log): () => void {
  const { opened, store, leaders, service, transport } = parts;
  return new DivergenceCheck({
    node: opened.node,
    store,
    leaders,
    calls: transport.calls,
    clock: nodeClock,
    consistencyCheck: service.consistencyCheck,
    quota: service.quota,
    timeouts: service.timeouts,
    onStalemate: throttled((answers: readonly MemberDigests[]) => {
      log.error(stalemateLine(answers));
    }),
  }).start();
}

function stalemateLine(answers: readonly MemberDigests[]): string {
  const said = answers.map(({ id, chain, page }) => `${id}: ${chain ?? "-"}/${page ?? "-"}`);
  return (
    "the members' states differ, and none has a majority, so the correct one is unknown: start " +
    `the other members, so that a majority can decide (${said.join(", ")})`
  );
}

/** Also requests and watches that are waiting get no data any more, as it may be wrong. */
function quarantine({ parts, gate, cutClients }: Quarantined, line: string): void {
  gate.quarantined = line;
  parts.service.consistencyCheck.markCorrupt();
  parts.service.watches.close();
  cutClients();
  parts.opened.node.retire();
}
