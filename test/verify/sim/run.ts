/** Runs one scenario until it completes or fails. */
import { createHash } from "node:crypto";
import { type Scenario, SimCluster, type SimResult } from "./cluster.ts";
import { linkRulesOf, runLinkRule } from "./link-rules.ts";

/** An invariant violation. */
export interface Failure {
  readonly kind: "failure";
  readonly scenario: Scenario;
  /** The error, with its stack. */
  readonly error: string;
  /** The last lines of the trace. */
  readonly lines: readonly string[];
}

export interface Success {
  readonly kind: "success";
  readonly result: SimResult;
  readonly lines: readonly string[];
}

/** `trace` keeps the whole trace instead of only its last lines. */
export async function runScenario(
  scenario: Scenario,
  { trace }: { readonly trace: boolean },
): Promise<Success | Failure> {
  const lines: string[] = [];
  try {
    const result =
      linkRulesOf(scenario.seed) !== null
        ? await runLinkRule(scenario.seed, lines)
        : await new SimCluster(scenario, { trace, lines }).run();
    return { kind: "success", result, lines };
  } catch (error) {
    return { kind: "failure", scenario, error: stackOf(error), lines };
  }
}

/** Hashes the whole trace, so that two runs can be compared. */
export async function traceHash(scenario: Scenario): Promise<string> {
  const run = await runScenario(scenario, { trace: true });
  const hash = createHash("sha256").update(run.lines.join("\n"));
  return hash.update(run.kind === "success" ? JSON.stringify(run.result) : "").digest("hex");
}

function stackOf(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}
