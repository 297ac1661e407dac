/** A web page in a real browser cannot access a node unless its origin is allowed. */
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { must } from "../../src/lib/assert.ts";
import { browserPath, FOREIGN_HOST, launchBrowser, PAGE, servePage } from "../support/browser.ts";
import { call, put } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { startWithStableLeader } from "../support/stable-leader.ts";

describe.skipIf(browserPath === null)(browserPath === null ? "no Chromium" : "a web page", () => {
  let browser: Browser;
  let cluster: Cluster;
  let page: Page;
  let site: Awaited<ReturnType<typeof servePage>>;
  /** A node with default settings, and a node that allows the page's origin. */
  let strict: Member;
  let friendly: Member;

  beforeAll(async () => {
    site = await servePage();
    cluster = await Cluster.start({ size: 2, stopped: true });
    strict = cluster.member("n1");
    [friendly, browser] = await Promise.all([
      startWithStableLeader(cluster, { "allow-origin": `http://127.0.0.1:${site.port}` }),
      launchBrowser(must(browserPath, "skipped without")),
    ]);
    page = await browser.newPage();
    await put(strict, "secret", "s3cret");
  });

  afterAll(async () => {
    await browser.close();
    await cluster[Symbol.asyncDispose]();
    site.stop();
  });

  /** The state that a forged request could change. */
  async function state() {
    const leader = await cluster.leader();
    const { body } = await call(`${leader.url}/v1/status`);
    const { revision, term, voters } = body as Record<string, unknown>;
    return { leader: leader.name, revision, term, voters };
  }

  test.each(["127.0.0.1", FOREIGN_HOST])(
    "from another origin at %s cannot read, write or transfer leadership",
    async (host) => {
      const before = await state();
      const statuses: number[] = [];
      page.on("response", (response) => {
        if (response.url().startsWith(strict.url)) statuses.push(response.status());
      });
      await page.goto(`http://${host}:${site.port}/`);
      expect(await page.evaluate(`attack("${strict.url}")`)).toEqual([]);
      page.removeAllListeners("response");
      // These are the visible responses. The browser blocks some others itself.
      expect(new Set(statuses)).toEqual(new Set([403]));
      expect(statuses.length).toBeGreaterThan(5);
      expect(await state()).toEqual(before);
    },
  );

  test("cannot read keys through DNS rebinding", async () => {
    const before = await state();
    const url = strict.url.replace("127.0.0.1", FOREIGN_HOST);
    await page.route(`${url}/`, (route) => route.fulfill({ contentType: "text/html", body: PAGE }));
    await page.goto(`${url}/`);
    expect(await page.evaluate("useOwn()")).toEqual([421, 421]);
    expect(await state()).toEqual(before);
  });

  test("from an allowed origin can use the whole API", async () => {
    await page.goto(`http://127.0.0.1:${site.port}/`);
    expect(await page.evaluate(`use("${friendly.url}")`)).toEqual({
      etag: expect.stringMatching(/^"\d+"$/),
      node: "n2",
      refused: "PRECONDITION_FAILED",
      event: "owned",
      deleted: "1",
    });
  });

  test("can link to the web UI, and the UI opened that way can write", async () => {
    await page.goto(`http://${FOREIGN_HOST}:${site.port}/`);
    await page.evaluate(`document.querySelector("a").href = "${strict.url}"`);
    await page.click("a");
    await page.waitForURL(`${strict.url}/ui`, { waitUntil: "commit" });
    const write = `fetch("/v1/kv/own", {
      method: "PUT",
      headers: { "content-type": "application/octet-stream" },
      body: "v",
    }).then(({ status }) => status)`;
    expect(await page.evaluate(write)).toBe(201);
  });
});
