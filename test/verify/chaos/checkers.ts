/** Runs the linearizability checkers on a history, and saves the artifacts of a failed run. */
import { appendFileSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ChaosNode } from "./chaos-node.ts";
import type { FaultRecord } from "./nemesis.ts";
import { unreachable } from "../../../src/lib/assert.ts";
import { toJsonLine, type Operation } from "../checker/history.ts";
import { checkHistory, type Verdict } from "../checker/linearizable.ts";
import { timeline as renderTimeline } from "../checker/timeline.ts";
import { checkWitness, type Contradiction } from "../checker/witness.ts";

/** The number of lines in each write. */
const LINES = 10_000;

/**
 * Returns "ok" or the violation for each checker. An inconclusive search counts as a failure.
 * `searched` is the same history with as few operations of unknown outcome as possible.
 */
export function runCheckers(
  operations: readonly Operation[],
  searched: readonly Operation[],
): Record<string, string> {
  const contradiction = checkWitness(operations);
  const hidden = { ignoreRevisions: true };
  return {
    "all keys by revision": contradiction === null ? "ok" : describe(contradiction),
    "key by key": format(checkHistory(searched)),
    "key by key, revisions hidden": format(checkHistory(searched, hidden)),
  };
}

function describe({ what, operations }: Contradiction): string {
  return `${what}: ${operations.map((operation) => JSON.stringify(operation)).join("; ")}`;
}

function format(verdict: Verdict): string {
  switch (verdict.verdict) {
    case "ok":
      return "ok";
    case "illegal":
      return `${verdict.failure.key} cannot be explained`;
    case "unknown":
      return `undecided: ${verdict.keys.join(", ")}`;
    default:
      return unreachable(verdict);
  }
}

/** Writes the history, the faults and the nodes' logs to a new folder. Returns its path. */
export function saveArtifacts(
  operations: readonly Operation[],
  nodes: readonly ChaosNode[],
  { seed, timeline }: { readonly seed: string; readonly timeline: readonly FaultRecord[] },
): string {
  const folder = mkdtempSync(join(tmpdir(), `quorate-chaos-${seed}-`));
  // An hour of operations exceeds the maximum string length.
  for (let at = 0; at < operations.length; at += LINES) {
    const lines = operations.slice(at, at + LINES).map(toJsonLine);
    appendFileSync(join(folder, "history.jsonl"), lines.join(""));
  }
  const verdict = checkHistory(operations);
  if (verdict.verdict === "illegal") {
    writeFileSync(join(folder, "timeline.html"), renderTimeline(verdict.failure));
  }
  const faults = timeline.map((fault) => `${JSON.stringify(fault)}\n`);
  writeFileSync(join(folder, "faults.jsonl"), faults.join(""));
  for (const node of nodes) writeFileSync(join(folder, `${node.name}.log`), node.log);
  return folder;
}
