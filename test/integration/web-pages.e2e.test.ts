/** What a page in a real browser can do to a node: nothing, unless its origin is allowed. */
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { must } from "../../src/lib/assert.ts";
import { browserPath, FOREIGN_HOST, launchBrowser, PAGE, servePage } from "../support/browser.ts";
import { call, put } from "../support/client.ts";
import { Cluster, type Member } from "../support/cluster.ts";
import { startSteady } from "../support/steady.ts";

describe.skipIf(browserPath === null)(browserPath === null ? "no Chromium" : "a page", () => {
  let browser: Browser;
  let cluster: Cluster;
  let page: Page;
  let site: Awaited<ReturnType<typeof servePage>>;
  /** As it comes, and one that allows the page. */
  let strict: Member;
  let friendly: Member;

  beforeAll(async () => {
    site = await servePage();
    cluster = await Cluster.start({ size: 2, stopped: true });
    strict = cluster.member("n1");
    [friendly, browser] = await Promise.all([
      startSteady(cluster, { "allow-origin": `http://127.0.0.1:${site.port}` }),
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

  /** All that an attack could have changed. */
  async function state() {
    const leader = await cluster.leader();
    const { body } = await call(`${leader.url}/v1/status`);
    const { revision, term, voters } = body as Record<string, unknown>;
    return { leader: leader.name, revision, term, voters };
  }

  test.each(["127.0.0.1", FOREIGN_HOST])(
    "of another origin at %s neither reads, nor writes, nor moves the leadership",
    async (host) => {
      const before = await state();
      const statuses: number[] = [];
      page.on("response", (response) => {
        if (response.url().startsWith(strict.url)) statuses.push(response.status());
      });
      await page.goto(`http://${host}:${site.port}/`);
      expect(await page.evaluate(`attack("${strict.url}")`)).toEqual([]);
      page.removeAllListeners("response");
      // Of those that came to an answer; the browser itself hides some others.
      expect(new Set(statuses)).toEqual(new Set([403]));
      expect(statuses.length).toBeGreaterThan(5);
      expect(await state()).toEqual(before);
    },
  );

  test("whose name was bound to the node after it was loaded reads nothing", async () => {
    const before = await state();
    const url = strict.url.replace("127.0.0.1", FOREIGN_HOST);
    await page.route(`${url}/`, (route) => route.fulfill({ contentType: "text/html", body: PAGE }));
    await page.goto(`${url}/`);
    expect(await page.evaluate("useOwn()")).toEqual([421, 421]);
    expect(await state()).toEqual(before);
  });

  test("of an origin that is allowed uses the whole API", async () => {
    await page.goto(`http://127.0.0.1:${site.port}/`);
    expect(await page.evaluate(`use("${friendly.url}")`)).toEqual({
      etag: expect.stringMatching(/^"\d+"$/),
      node: "n2",
      refused: "PRECONDITION_FAILED",
      event: "owned",
      deleted: "1",
    });
  });

  test("may have a link to the page of the node, which may write", async () => {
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
