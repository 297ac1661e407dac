/** Writers that send transactions, and record every change with its revision. */
import type { Change, EventKeyValue } from "../core/watch/validate.ts";
import { callWithRetry } from "../support/retry.ts";
import { type Write, Writers } from "../support/writers.ts";

interface Node {
  readonly url: string;
}

/** The operations of one transaction, in order. */
type Step = readonly { readonly key: string; readonly kind: "put" | "delete" }[];

/** Each writer has its own keys and one transaction in flight, so the history is exact. */
export class RecordingWriters extends Writers {
  readonly #changes: readonly Change[];

  /** Starts `count` writers, spread over the nodes. All keys begin with `w/`. */
  constructor(nodes: readonly Node[], count: number) {
    const changes: Change[] = [];
    const known = new Map<string, EventKeyValue | null>();
    const send = async ({ writer, sequence }: Write) => {
      const step = stepOf(writer, sequence);
      const value = `${writer} ${sequence}`;
      const at = writer % nodes.length;
      const rotated = [...nodes.slice(at), ...nodes.slice(0, at)];
      const revision = await applyOnce(step, { nodes: rotated, value });
      for (const { key, kind } of step) {
        const before = known.get(key) ?? null;
        const now = kind === "put" ? next({ key, value, revision }, before) : null;
        known.set(key, now);
        changes.push({ kind, revision, key, now, before });
      }
    };
    super(send, count, { pauseMs: 0 });
    this.#changes = changes;
  }

  /** All changes, in revision order. The history is complete once `stop` has resolved. */
  get history(): readonly Change[] {
    return this.#changes.toSorted((a, b) => a.revision - b.revision);
  }
}

/** Each writer repeats four transactions on two keys. */
function stepOf(writer: number, sequence: number): Step {
  const [a, b] = [`w/${writer}/a`, `w/${writer}/b`];
  const put = (key: string) => ({ key, kind: "put" }) as const;
  const remove = (key: string) => ({ key, kind: "delete" }) as const;
  const steps = [[put(a)], [put(a), put(b)], [remove(a), put(b)], [remove(b)]];
  return steps[sequence % steps.length] ?? [];
}

/** Applies the transaction exactly once, even if nodes fail. Returns its revision. */
async function applyOnce(
  step: Step,
  { nodes, value }: { readonly nodes: readonly Node[]; readonly value: string },
): Promise<number> {
  const success = step.map(({ key, kind }) =>
    kind === "put" ? { put: { key, value } } : { delete: { key } },
  );
  const headers = { "idempotency-key": value.replace(" ", "-") };
  const reply = await callWithRetry(nodes, "/v1/txn", {
    method: "POST",
    body: { success },
    headers,
  });
  if (reply.status !== 200) throw new Error(`txn: ${JSON.stringify(reply.body)}`);
  return Number(reply.body["revision"]);
}

/** The expected state of a key after a put. */
function next(
  { key, value, revision }: { key: string; value: string; revision: number },
  before: EventKeyValue | null,
): EventKeyValue {
  return {
    key,
    value,
    encoding: "utf8",
    version: (before?.version ?? 0) + 1,
    mod_revision: revision,
    create_revision: before?.create_revision ?? revision,
  };
}
