/** One node and a browser, for a test of the console. `SCREENSHOTS` names a folder for pictures. */
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { browserPath, launchBrowser } from "../support/browser.ts";
import { call } from "../support/client.ts";
import { Cluster } from "../support/cluster.ts";
import type { ConsolePage } from "./console-page.ts";

/** Saves the view in both themes and at phone width. */
export async function capture({ page }: ConsolePage, name: string): Promise<void> {
  const folder = process.env["SCREENSHOTS"];
  if (folder === undefined) return;
  for (const [colorScheme, width] of [
    ["dark", 390],
    ["light", 390],
    ["dark", 1366],
    ["light", 1366],
  ]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 768 });
    const path = join(folder, `${name}-${colorScheme}-${width}.png`);
    await page.screenshot({ path, fullPage: !(await page.isVisible("dialog")) });
  }
}

export async function start(settings = {}) {
  const cluster = await Cluster.start({ size: 1, settings });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const browser = await launchBrowser(browserPath);
  onTestFinished(() => browser.close());
  const { url } = cluster.member("n1");
  const api = async (method, path, body?) => (await call(url + path, { method, body })).body;
  return { browser, url, api };
}
