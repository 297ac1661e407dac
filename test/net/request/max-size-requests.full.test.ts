/** Runs a seeded sample of the requests in max-size-requests.ts. */
import { expect, test } from "vitest";
import { Prng } from "../../support/prng.ts";
import { runLargest } from "./max-size-requests.ts";
import { allTargets } from "./targets.ts";

test("a node with a small heap survives many concurrent maximum-size requests", async () => {
  const seed = Number(process.env["PROPERTY_SEED"] ?? 1);
  const random = new Prng(String(seed));
  const all = allTargets();
  const always = all.filter(({ name }) => /KV\/Range$|kv\/range$|Lock\/Lock$/.test(name));
  const targets = [...always, ...Array.from({ length: 4 }, () => random.pick(all))];
  await expect(
    runLargest({ targets, clients: 200, keys: 20_000, seed, stayMs: 500 }),
  ).resolves.toBeUndefined();
});
