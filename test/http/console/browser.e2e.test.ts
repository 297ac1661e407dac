/** The console and the browser's own rules: its connection limit and its password dialog. */
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { browserPath, FOREIGN_HOST, launchBrowser } from "../../support/browser.ts";
import { put } from "../../support/client.ts";
import { Cluster, type Settings } from "../../support/cluster.ts";
import { ConsolePage } from "./console-page.ts";

async function startNode(settings: Settings = {}) {
  const cluster = await Cluster.start({ size: 1, settings });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  return cluster.member("n1");
}

describe.skipIf(browserPath === null)(browserPath === null ? "no Chromium" : "the console", () => {
  let browser: Browser;
  beforeAll(async () => void (browser = await launchBrowser(browserPath)));
  afterAll(() => browser.close());

  test("follows a key in more visible tabs than a browser has connections to a host", async () => {
    const node = await startNode();
    await put(node, "color", "ochre");
    const context = await browser.newContext();
    onTestFinished(() => context.close());
    for (let count = 0; count < 7; count++) {
      const page = await context.newPage();
      await page.goto(`${node.url}/ui#/keys?key=color`);
      await page.locator(".changes", { hasText: "created" }).waitFor();
    }
    await put(node, "color", "mauve");
    for (const page of context.pages()) {
      expect(await page.evaluate("document.hidden")).toBe(false);
      await page.getByText("mauve").first().waitFor();
      await page.locator(".changes", { hasText: "updated" }).waitFor();
    }
  });

  // Without TLS, browsers send `Sec-Fetch-Site` only to loopback addresses.
  test.each(["127.0.0.1", FOREIGN_HOST])("opens no password dialog at %s", async (host) => {
    const node = await startNode({ "root-password": "secret", "allow-host": FOREIGN_HOST });
    const origin = node.url.replace("127.0.0.1", host);
    const ui = await ConsolePage.open(browser, "about:blank");
    const challenges: Promise<string | null>[] = [];
    ui.page.on("response", (response) => {
      if (response.status() === 401) challenges.push(response.headerValue("www-authenticate"));
    });
    await ui.page.goto(`${origin}/ui`);
    await ui.signIn("root", "wrong");
    await ui.page.getByRole("alert").waitFor();
    await ui.signIn("root", "secret");
    await ui.shows("The cluster is healthy");
    await ui.page.goto(`${origin}/v1/status`);
    expect(challenges.length).toBeGreaterThanOrEqual(3);
    expect(new Set(await Promise.all(challenges))).toEqual(new Set(['Bearer realm="quorate"']));
  });
});
