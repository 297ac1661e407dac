/** Serving static files when the node cannot read them. */
import files from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { expect, test, vi } from "vitest";
import { failureIn, Site } from "./site.ts";

vi.spyOn(files, "readFile").mockRejectedValue(new Error("too many open files"));
syncBuiltinESMExports();

test("an unreadable static file fails with 503, without crashing the node", async () => {
  const site = new Site("n1");
  const reply = await site.send("/docs/swagger-ui.css");
  expect(failureIn(reply)).toMatchObject({ status: 503, code: "NOT_READY" });
  await site.close();
});
