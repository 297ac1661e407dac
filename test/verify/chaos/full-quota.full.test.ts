/** A cluster at its storage quota keeps serving. */
import { expect, test } from "vitest";
import { runFill } from "./full-quota.ts";

const SECONDS = 20;

test("a cluster at its quota serves reads and deletes while nodes are killed", async () => {
  const { problems, feats } = await runFill({ seconds: SECONDS, seed: "full", log: () => {} });
  expect(problems, JSON.stringify(feats)).toEqual([]);
});
