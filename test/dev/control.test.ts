/** The control socket of `make run`. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { sendCommand, serveControl } from "../../dev/local-cluster/control.ts";

test("commands reach a cluster whose folder is too long for a socket address", async () => {
  const folder = mkdtempSync(join(tmpdir(), "long".repeat(30)));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const echo = async (line: string) => line;
  expect(await sendCommand(join(folder, "missing"), "start")).toBeNull();
  const server = await serveControl(folder, echo);
  expect(await sendCommand(folder, "start")).toBe("start");
  await expect(serveControl(folder, echo)).rejects.toThrow("already running");
  server.close();
  expect(await sendCommand(folder, "start")).toBeNull();
});
