/** How the search for renewals of locks copes with a watch that fails. */
import { expect, test } from "vitest";
import { RenewalFinder } from "../../src/cli/history/lock-renewals.ts";

const KEY = "locks/job/ann";

function renewalsAt(...revisions: number[]) {
  const keyAt = (at: number) => ({ key: btoa(KEY), value: "", lease: "7", mod_revision: `${at}` });
  return { events: revisions.map((at) => ({ kv: keyAt(at), prev_kv: keyAt(at - 1) })) };
}

/** Each script has the messages of one watch. The watch is then silent until it is closed. */
async function find(revisions: number[], scripts: (object | Error)[][]) {
  const [starts, signals]: [unknown[], AbortSignal[]] = [[], []];
  const finder = new RenewalFinder({
    async *watch(create, signal) {
      starts.push(create["start_revision"]);
      signals.push(signal);
      for (const message of scripts.shift() ?? []) {
        if (message instanceof Error) throw message;
        yield message;
      }
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
    },
    timeoutMs: 1,
    attempts: 2,
  });
  const found: number[] = [];
  for (const revision of revisions) if (await finder.isRenewal(KEY, revision)) found.push(revision);
  finder.close();
  expect(signals.every(({ aborted }) => aborted)).toBe(true);
  return { found, starts };
}

test("one watch serves all renewals, and none opens without a put to check", async () => {
  const script = [{ created: true }, renewalsAt(5, 6), renewalsAt(9)];
  expect(await find([5, 6, 9], [script])).toEqual({ found: [5, 6, 9], starts: [5] });
  expect(await find([], [])).toEqual({ found: [], starts: [] });
});

test("a watch that breaks or falls silent continues at the next put", async () => {
  const scripts = [[renewalsAt(5), new Error("reset")], [renewalsAt(6)], [renewalsAt(9)]];
  expect(await find([5, 6, 9], scripts)).toEqual({ found: [5, 6, 9], starts: [5, 6, 9] });
});

test("a compaction leaves only the puts before it unchecked", async () => {
  const scripts = [[{ canceled: true, compact_revision: "8" }], [renewalsAt(9)]];
  expect(await find([5, 6, 7, 9], scripts)).toEqual({ found: [9], starts: [5, 9] });
});

test("after its attempts, it hides nothing and opens no more watches", async () => {
  const scripts = [[new Error("404")], [{ canceled: true }], [renewalsAt(6)]];
  expect(await find([5, 6, 9], scripts)).toEqual({ found: [], starts: [5, 5] });
});
