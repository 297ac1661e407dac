/**
 * Quarantine: a node whose state has diverged stops serving clients and leaves Raft. A marker file
 * keeps it quarantined after a restart, because its snapshots hold the diverged state.
 */
import { QUARANTINE_FILE } from "../core/driver/identity.ts";
import { byteString, byteStringToBytes } from "../lib/bytes.ts";
import { printable } from "../lib/text.ts";
import type { Gate } from "../service/gate.ts";
import { type MemberDigests, DivergenceCheck } from "../service/consistency/divergence.ts";
import { replaceFile } from "../core/storage/disk.ts";
import type { NodeComponents } from "./components.ts";
import type { Context } from "./context.ts";
import { adviceWhileOpen } from "./damage.ts";
import { throttled } from "./process/throttle.ts";

/** Limits the text from the file, which may be damaged. */
const REASON_CHARACTERS_MAX = 80;

export interface QuarantineTarget {
  readonly parts: NodeComponents;
  readonly gate: Gate;
  /** Closes the connections of all clients. */
  readonly closeClients: () => void;
}

/**
 * Quarantines this node if the marker file exists, or as soon as its state diverges. Returns a
 * function that quarantines it for another reason.
 */
export function setUpQuarantine(
  target: QuarantineTarget,
  { config, log }: Pick<Context, "config" | "log">,
): (why: string) => void {
  const { disk, service } = target.parts;
  const enter = (what: string) => {
    const line = `this node's state differs from the majority's (${what})`;
    // Any client can read this, so it has no paths or member names.
    quarantine(target, `${line}: its log says how to rebuild it`);
    log.error(`${line}: stop it. ${adviceWhileOpen(target.parts, config, true)}`);
  };
  if (disk.list().includes(QUARANTINE_FILE)) {
    enter(printable(byteString(disk.read(QUARANTINE_FILE)).trim(), REASON_CHARACTERS_MAX));
  }
  const begin = (where: string) => {
    if (target.gate.quarantined !== null) return;
    enter(where);
    const file = { name: QUARANTINE_FILE, bytes: byteStringToBytes(`${where}\n`) };
    replaceFile(disk, file, () =>
      log.error("the quarantine is saved on disk, and persists across restarts"),
    );
  };
  service.consistencyCheck.onCorruption(begin);
  return begin;
}

/** Compares the states of all members while this node is the leader. */
export function startDivergenceCheck(parts: NodeComponents, { log, jobs }: Context): void {
  const { opened, store, leaders, service, transport } = parts;
  new DivergenceCheck({
    node: opened.node,
    store,
    leaders,
    calls: transport.calls,
    consistencyCheck: service.consistencyCheck,
    onRound: (term, responses) => service.onRound(term, responses),
    timeouts: service.timeouts,
    onStalemate: throttled((responses: readonly MemberDigests[]) => {
      log.error(stalemateMessage(responses));
    }),
  }).start(jobs);
}

function stalemateMessage(responses: readonly MemberDigests[]): string {
  const digests = responses.map(({ id, chain, page }) => `${id}: ${chain ?? "-"}/${page ?? "-"}`);
  return (
    "the members' states differ, and none has a majority, so the correct one is unknown: start " +
    `the other members, so that a majority can decide (${digests.join(", ")})`
  );
}

function quarantine(target: QuarantineTarget, line: string): void {
  target.gate.quarantined = line;
  target.parts.service.consistencyCheck.markCorrupt();
  leaveService(target);
}

/** Leaves Raft. Also closes pending requests and watches, because their data may be wrong. */
export function leaveService({ parts, closeClients }: QuarantineTarget): void {
  parts.service.watches.close();
  closeClients();
  parts.opened.node.retire();
}
