/** One node and a browser, for a test of the console. `SCREENSHOTS` names a folder for pictures. */
import { join } from "node:path";
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { browserPath, launchBrowser } from "../../support/browser.ts";
import { call } from "../../support/client.ts";
import { Cluster, type Member } from "../../support/cluster.ts";
import { ConsolePage } from "./console-page.ts";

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

/** Returns a function that opens a tab for one test. The tests of the suite share the browser. */
export function sharedBrowser() {
  let browser: Browser;
  beforeAll(async () => void (browser = await launchBrowser(browserPath)));
  afterAll(() => browser.close());
  return async (url: string) => {
    const ui = await ConsolePage.open(browser, url);
    onTestFinished(async () => {
      await ui.page.unrouteAll({ behavior: "ignoreErrors" });
      await ui.page.close();
      expect(ui.errors.filter((error) => !error.includes("inline style"))).toEqual([]);
    });
    return ui;
  };
}

/** One node and one browser for all tests of a suite. `open` turns editing on. */
export function sharedSite() {
  let cluster: Cluster;
  const openTab = sharedBrowser();
  beforeAll(async () => void (cluster = await Cluster.start({ size: 1 })));
  afterAll(() => cluster[Symbol.asyncDispose]());
  const node = (): Member => cluster.member("n1");
  const api = async (method, path, body?) => (await call(node().url + path, { method, body })).body;
  const open = async (hash: string, { isLocked = false } = {}) => {
    const ui = await openTab(`${node().url}/ui${hash}`);
    if (!isLocked) await ui.page.getByRole("switch").click();
    return ui;
  };
  return { node, api, open };
}
