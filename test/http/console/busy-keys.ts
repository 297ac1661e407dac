/** Keys that other clients rewrite while a test uses the console. */
import { setTimeout as sleep } from "node:timers/promises";
import { onTestFinished } from "vitest";
import type { sharedSite } from "./console-site.ts";

type Api = ReturnType<typeof sharedSite>["api"];

const BEAT_MS = 250;

/** Rewrites each key this many times, each time in a revision of its own. */
export async function rewrite(api: Api, keys: readonly string[], times: number): Promise<void> {
  for (let beat = 0; beat < times; beat++) {
    await Promise.all(keys.map((key) => api("PUT", `/v1/kv/${key}`, { value: `beat ${beat}` })));
  }
}

/** Runs `write` once, and then several times a second until the test ends. */
export async function keepWriting(write: (beat: number) => Promise<unknown>): Promise<void> {
  const ending = new AbortController();
  await write(0);
  const repeat = async () => {
    for (let beat = 1; !ending.signal.aborted; beat++) {
      await write(beat);
      await sleep(BEAT_MS);
    }
  };
  const repeated = repeat();
  onTestFinished(() => {
    ending.abort();
    return repeated;
  });
}
