/** Sends the steps to a server, and records its responses. */
import { steps } from "./steps.ts";

export interface StepResponse {
  readonly step: string;
  readonly status: number;
  readonly body: unknown;
}

/** These fields differ between clusters. */
const CLUSTER_SPECIFIC = new Set(["cluster_id", "member_id", "raft_term"]);

/** `url` is the JSON gateway of an empty cluster. */
export async function runSteps(url: string): Promise<readonly StepResponse[]> {
  const responses: StepResponse[] = [];
  for (const { path, body } of steps) {
    const sent = JSON.stringify(body);
    const response = await fetch(`${url}/v3/${path}`, { method: "POST", body: sent });
    const text = await response.text();
    const plain: unknown = JSON.parse(text, (name, value: unknown) =>
      CLUSTER_SPECIFIC.has(name) ? "*" : value,
    );
    const step = `${path} ${sent.length > 300 ? `${sent.slice(0, 300)}…` : sent}`;
    responses.push({ step, status: response.status, body: plain });
  }
  return responses;
}
