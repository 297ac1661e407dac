/** Documents of a node that cannot read its own files. */
import files from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { expect, test, vi } from "vitest";
import { failureIn, Site } from "./site.ts";

vi.spyOn(files, "readFile").mockRejectedValue(new Error("too many open files"));
syncBuiltinESMExports();

test("a document that cannot be made does not end the node", async () => {
  const site = new Site("n1");
  const reply = await site.ask("/docs/swagger-ui.css");
  expect(failureIn(reply)).toMatchObject({ status: 503, code: "NOT_READY" });
  await site.close();
});
