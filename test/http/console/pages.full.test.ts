/** The console with 100,000 keys and with failing nodes, and the Authorize button of `/docs`. */
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { browserPath, launchBrowser } from "../../support/browser.ts";
import { basic, call } from "../../support/client.ts";
import { Cluster, type Member } from "../../support/cluster.ts";
import { ConsolePage } from "./console-page.ts";
import { until } from "../../support/until.ts";

const KEYS = 100_000;
const BATCH = 125;
const PASSWORD = "a long one";

describe.skipIf(browserPath === null)(browserPath === null ? "no Chromium" : "the web UI", () => {
  let browser: Browser;
  let cluster: Cluster;
  let first: Member;
  let ui: ConsolePage;

  beforeAll(async () => {
    // Long enough that loading the keys causes no election.
    const starting = Cluster.start({ settings: { "election-ms": 1_000 } });
    [cluster, browser] = await Promise.all([starting, launchBrowser(browserPath)]);
    first = await cluster.leader();
    let next = 0;
    const load = async () => {
      while (next < KEYS) {
        const success = Array.from({ length: BATCH }, () => ({
          put: { key: `big/k${String(next++).padStart(6, "0")}`, value: "v" },
        }));
        const { status } = await call(`${first.url}/v1/txn`, { method: "POST", body: { success } });
        expect(status).toBe(200);
      }
    };
    await Promise.all([load(), load(), load(), load()]);
    for (const { url } of cluster.members) {
      await until("the members know each other's client URLs", async () => {
        const { members } = (await call(`${url}/v1/cluster`)).body;
        return members.every((member) => member.client_url !== null);
      });
    }
    ui = await ConsolePage.open(browser, `${first.url}/ui#/keys?prefix=big/`);
  });

  afterAll(async () => {
    await browser.close();
    await cluster[Symbol.asyncDispose]();
  });

  test("keeps the DOM small while browsing 100,000 keys", async () => {
    await ui.shows("100,000 keys", ".pane-head");
    await ui.click("Next", "[aria-label='Pages of big/']");
    await ui.shows("k000099", ".tree .row");
    await ui.click("Next", ".listing");
    await ui.shows("k000019", ".listing");
    await ui.fill("Search keys", "99999");
    await ui.shows("1 result in 100,000 keys");
    await ui.fill("Search keys", "big/k05");
    await ui.click("Next", "[aria-label='Pages of results']");
    await ui.shows("big/k050099", ".tree .row");
    const { body } = await call(`${first.url}/v1/kv/big/k077777`, { method: "DELETE" });
    await ui.go(`#/keys?prefix=big/&revision=${body.revision - 1}&view=compare`);
    await ui.shows("1 of 1 key selected");
    await ui.shows("big/k077777will be restored", ".differences");
    expect(await ui.page.locator("*").count()).toBeLessThan(1_000);
  });

  test("sends the credentials from the Authorize button of /docs", async () => {
    await call(`${first.url}/v1/auth`, {
      method: "PUT",
      body: { enabled: true, password: PASSWORD },
    });
    const docs = await ConsolePage.open(browser, "about:blank");
    // Swagger UI takes many seconds to resolve all paths, and one is enough here.
    await docs.page.route("**/openapi.json", async (route) => {
      const { paths, ...rest } = await (await route.fetch()).json();
      await route.fulfill({ json: { ...rest, paths: { "/v1/auth": paths["/v1/auth"] } } });
    });
    await docs.page.goto(`${first.url}/docs#/users/getAuth`);
    await docs.page.locator("button.authorize").click();
    await docs.page.locator("input[name=username]").fill("root");
    await docs.page.locator("input[name=password]").fill(PASSWORD);
    await docs.page.locator(".auth-container:has([name=username]) button.authorize").click();
    await docs.page.locator("button.close-modal").click();
    await docs.click("Try it out");
    await docs.click("Execute");
    await docs.shows('"root"', ".live-responses-table");
    await docs.page.close();
  });

  test("fails over to another node without losing the login or unsaved edits", async () => {
    await ui.go("#/keys?key=big/k000001");
    await ui.signIn("root", PASSWORD);
    await ui.page.getByRole("switch").click();
    await ui.click("Edit");
    await ui.type("written after the failure");
    const aliased = await ConsolePage.open(
      browser,
      `${first.url.replace("127.0.0.1", "localhost")}/ui#/leases`,
    );
    await aliased.signIn("root", PASSWORD);
    await aliased.shows("No locks are held");

    await first.kill();
    await ui.shows(new RegExp(`Connected to (?!${first.name})`), ".foot");
    // Other members reject this origin, so the page navigates to another member.
    await aliased.page.waitForURL(
      ({ hostname, hash }) => hostname === "127.0.0.1" && hash === "#/leases",
    );
    await aliased.page.close();
    await ui.go("#/keys?key=big/k000001");
    const survivor = cluster.running[0];
    const read = () =>
      call(`${survivor.url}/v1/kv/big/k000001`, { headers: basic("root", PASSWORD) });
    await until("there is a new leader", async () => (await read()).status === 200);
    await ui.save();
    expect((await read()).body.value).toBe("written after the failure");
  });

  test("shows an election, the loss of the quorum, and the loss of all nodes", async () => {
    await ui.go("#/cluster");
    await ui.shows(first.name, ".ring .node.unreachable");
    const leader = await ui.page.locator(".ring .node.leader .name").textContent();
    expect(leader).not.toBe(first.name);
    await ui.shows(`${leader} became the leader`, ".events");
    await cluster.running[0].kill();
    await ui.shows("No quorum", ".health");
    await ui.shows("has lost the quorum", ".events");
    await cluster.running[0].kill();
    await ui.shows("is not responding", ".health");
  });

  test("contacted only cluster members and logged no error in the tests above", () => {
    const members = cluster.members.map(({ url }) => url);
    expect(ui.requests.filter((url) => !members.includes(new URL(url).origin))).toEqual([]);
    expect(ui.errors).toEqual([]);
  });
});
