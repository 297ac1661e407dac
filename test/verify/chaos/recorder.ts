/** Records the history: every operation with its times and its outcome. */
import type { Operation } from "../checker/history.ts";
import type { KeyOutcome, KeyRequest } from "./key-request.ts";
import type { Acknowledged } from "./watch-checks.ts";

/** A completed request, timed by one monotonic clock in nanoseconds. */
export interface CompletedRequest {
  readonly client: number;
  readonly keyRequest: KeyRequest;
  readonly result: KeyOutcome;
  readonly call: bigint;
  readonly end: bigint;
}

/** The number of operations with each outcome, and with each reason for failure. */
export interface Tally {
  ok: number;
  refused: number;
  failed: number;
  unknown: number;
  readonly failures: Record<string, number>;
}

export class Recorder {
  readonly operations: Operation[] = [];
  readonly tally: Tally = { ok: 0, refused: 0, failed: 0, unknown: 0, failures: {} };
  #clients = 0;
  readonly #origin = process.hrtime.bigint();

  /** Returns an unused client id. */
  newClient(): number {
    this.#clients += 1;
    return this.#clients;
  }

  /** The puts that were acknowledged. */
  get acknowledged(): readonly Acknowledged[] {
    return this.operations.flatMap(({ op, key, outcome, in: { value }, out }) => {
      if (op !== "put" || outcome !== "ok" || value === undefined) return [];
      return out?.revision === undefined ? [] : [{ key, value, revision: out.revision }];
    });
  }

  record(seen: CompletedRequest): void {
    const { result } = seen;
    const { tally } = this;
    tally[result.outcome] += 1;
    if ("reason" in result)
      tally.failures[result.reason] = (tally.failures[result.reason] ?? 0) + 1;
    this.operations.push(this.#operation(seen));
  }

  #operation({ client, keyRequest, result, call, end }: CompletedRequest): Operation {
    const { op, key, value, ifVersion } = keyRequest;
    return {
      client: String(client),
      key,
      op,
      in: { ...(value !== undefined && { value }), ...(ifVersion !== undefined && { ifVersion }) },
      call: Number(call - this.#origin),
      // A write of unknown outcome may still take effect, so it has no return time.
      return: result.outcome === "unknown" ? null : Number(end - this.#origin),
      outcome: result.outcome,
      ...outOf(keyRequest, result),
    };
  }
}

function outOf(keyRequest: KeyRequest, result: KeyOutcome): Pick<Operation, "out"> {
  if ("reason" in result) return {};
  const { version, revision, storeRevision } = result;
  const more = result.outcome === "refused" ? {} : moreOf(keyRequest.op, result);
  return { out: { version, ...(revision !== null && { revision }), storeRevision, ...more } };
}

/** The response fields that are specific to a get or a delete. */
function moreOf(op: KeyRequest["op"], { value, deleted }: KeyOutcome & { readonly outcome: "ok" }) {
  if (op === "get") return { value };
  return op === "delete" ? { deleted } : {};
}
