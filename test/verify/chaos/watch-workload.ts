/** The watch workload: watchers of the whole key space and of the other workloads' prefixes. */
import type { Change } from "../../core/watch/validate.ts";
import type { ClientContext } from "./http-client.ts";
import { connectionProblems, historyOf } from "./watch-checks.ts";
import { type WatchSpec, WatchClient } from "./watch-client.ts";
import type { OperationCount } from "./workload.ts";

/** Watches of all keys. The first provides the reference history for all other watchers. */
const EVERYTHING: readonly WatchSpec[] = [
  { prefix: "", withPrevious: false, isForgetful: false },
  { prefix: "", withPrevious: true, isForgetful: false },
];
/** Prefix watches, each run by as many watchers as there are nodes. */
const PARTS: readonly WatchSpec[] = [
  { prefix: "work/", withPrevious: true, isForgetful: false },
  { prefix: "locks/", withPrevious: false, isForgetful: true },
];
const SINGLE: readonly WatchSpec[] = [
  { prefix: "chaos/", withPrevious: false, isForgetful: false },
  { prefix: "work/bank/", withPrevious: false, isForgetful: true },
];

export class WatchWorkload {
  readonly #clients: readonly WatchClient[];
  #history: readonly Change[] = [];

  constructor(context: ClientContext, firstRevision: number) {
    const parts = context.urls.flatMap(() => PARTS);
    const specs = [...EVERYTHING, ...SINGLE, ...parts];
    this.#clients = specs.map((spec) => new WatchClient(context, spec, firstRevision));
  }

  get operationCounts(): readonly OperationCount[] {
    const sum = (count: (client: WatchClient) => number) =>
      this.#clients.reduce((all, client) => all + count(client), 0);
    return [
      { name: "events validated", count: sum(({ events }) => events), isRequired: true },
      { name: "watches resumed", count: sum(({ resumes }) => resumes), isRequired: true },
      {
        name: "watches started with a list",
        count: sum(({ listings }) => listings),
        isRequired: true,
      },
      // Optional, because history is kept for minutes and only long runs compact it.
      {
        name: "watches too late to resume",
        count: sum(({ tooLate }) => tooLate),
        isRequired: false,
      },
    ];
  }

  /** All changes of the store, as the first watcher received them. Available after `finish`. */
  get history(): readonly Change[] {
    return this.#history;
  }

  /** Resolves once all watchers have caught up to `revision`, the final one. */
  async finish(revision: number): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.finish(revision)));
    this.#history = historyOf(this.#clients[0]?.connections ?? []);
  }

  /** Describes every violation. `compacted` is the compaction revision. */
  problems(compacted: number): readonly string[] {
    const [first] = this.#clients;
    const lost = first !== undefined && first.tooLate > 0 ? ["the first watcher was too late"] : [];
    return [
      ...lost,
      ...this.#clients.flatMap(({ problems, connections }) => [
        ...problems,
        ...connections.flatMap((each) => connectionProblems(each, this.#history, compacted)),
      ]),
    ];
  }
}
