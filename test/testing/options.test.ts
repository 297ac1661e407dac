/** `startCluster` rejects invalid options before it starts anything. */
import { expect, test } from "vitest";
import { startCluster } from "../../src/testing/index.ts";

test.for([
  ...[null, 3, "3", []].map((options) => [options, "options must be an object"]),
  ...[0, -1, 1.5, Number.NaN, 26, "3", null].map((nodes) => [{ nodes }, "nodes must be a whole"]),
  ...[null, "--insecure", [1], [undefined], {}].map((flags) => [{ flags }, "flags must be"]),
  [{ node: 3 }, "the option node is unknown"],
  [{ flags: ["--data-dir", "data"] }, "flags cannot have --data-dir"],
  [{ flags: ["--client-listen=127.0.0.1:4001"] }, "flags cannot have --client-listen"],
])("%j is a TypeError", async ([options, message]) => {
  const started = startCluster(options);
  await expect(started).rejects.toThrow(TypeError);
  await expect(started).rejects.toThrow(message);
});
