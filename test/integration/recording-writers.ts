/** Clients that write continuously, and record every change with its revision. */
import type { Change, EventKeyValue } from "../watch/validate.ts";
import { callWithRetry } from "../support/retry.ts";
import { until } from "../support/until.ts";

interface Node {
  readonly url: string;
}

/** The operations of one transaction, in order. */
type Step = readonly { readonly key: string; readonly kind: "put" | "delete" }[];

/** Each writer has its own keys and one transaction in flight, so the history is exact. */
export class RecordingWriters {
  readonly #nodes: readonly Node[];
  readonly #changes: Change[] = [];
  readonly #running: readonly Promise<void>[];
  #isStopping = false;

  /** Starts `count` writers, spread over the nodes. All keys begin with `w/`. */
  constructor(nodes: readonly Node[], count: number) {
    this.#nodes = nodes;
    this.#running = Array.from({ length: count }, (_, writer) => this.#run(writer));
  }

  /** All changes, in revision order. */
  get history(): readonly Change[] {
    return [...this.#changes].sort((a, b) => a.revision - b.revision);
  }

  /** Waits for `count` more changes. */
  async more(count: number): Promise<void> {
    const target = this.#changes.length + count;
    await until(`${count} more changes`, () => this.#changes.length >= target);
  }

  /** Stops the writers. The history is complete when this resolves. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#running);
  }

  async #run(writer: number): Promise<void> {
    const [a, b] = [`w/${writer}/a`, `w/${writer}/b`];
    const steps: readonly Step[] = [
      [{ key: a, kind: "put" }],
      [a, b].map((key) => ({ key, kind: "put" })),
      [
        { key: a, kind: "delete" },
        { key: b, kind: "put" },
      ],
      [{ key: b, kind: "delete" }],
    ];
    const at = writer % this.#nodes.length;
    const nodes = [...this.#nodes.slice(at), ...this.#nodes.slice(0, at)];
    const known = new Map<string, EventKeyValue>();
    for (let count = 0; !this.#isStopping; count++) {
      const step = steps[count % steps.length] ?? [];
      const value = `${writer} ${count}`;
      const revision = await applyOnce(step, { nodes, value });
      for (const { key, kind } of step) {
        const before = known.get(key) ?? null;
        const now = kind === "put" ? next({ key, value, revision }, before) : null;
        if (now === null) known.delete(key);
        else known.set(key, now);
        this.#changes.push({ kind, revision, key, now, before });
      }
    }
  }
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
