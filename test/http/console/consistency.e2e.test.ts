/** The console shows states that the cluster had, and says when they may be out of date. */
import type { Browser } from "playwright-core";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { clusterAndClient } from "../../client/fixtures.ts";
import { browserPath, launchBrowser } from "../../support/browser.ts";
import { call, put } from "../../support/client.ts";
import type { ClusterOptions, Member } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";
import { ConsolePage } from "./console-page.ts";

async function start(options: ClusterOptions) {
  const fixture = await clusterAndClient(options);
  onTestFinished(() => fixture.end());
  return fixture;
}

/** Starts three members, which all have the color ochre. */
async function startThree() {
  const { cluster, client } = await start({ size: 3, partitionable: true });
  await client.put("color", "ochre");
  for (const { url } of cluster.members) await call(`${url}/v1/kv/color`);
  const leader = await cluster.leader();
  const [behind, current] = await cluster.followers();
  return { cluster, leader, behind, current };
}

describe.skipIf(browserPath === null)(browserPath === null ? "no Chromium" : "the console", () => {
  let browser: Browser;
  beforeAll(async () => void (browser = await launchBrowser(browserPath)));
  afterAll(() => browser.close());

  async function open(member: Member, hash: string): Promise<ConsolePage> {
    const ui = await ConsolePage.open(browser, `${member.url}/ui${hash}`);
    onTestFinished(() => ui.page.close());
    return ui;
  }

  test("warns while its node reaches a majority, but not the leader", async () => {
    const { cluster, leader, behind } = await startThree();
    const ui = await open(behind, "#/keys?key=color");
    await ui.shows("ochre", ".view");
    leader.proxy?.cut(behind.name);
    behind.proxy?.cut(leader.name);
    await put(leader, "color", "mauve");
    await ui.shows(`${behind.name} is behind. Data may be out of date.`, ".banner");
    await ui.shows("ochre", ".view");
    cluster.heal();
    await ui.shows("mauve", ".view");
    await ui.page.locator(".banner").waitFor({ state: "detached" });
  });

  test("fails over to the newest data, and says if only older data is left", async () => {
    const { cluster, leader, behind, current } = await startThree();
    cluster.isolate(behind);
    await put(leader, "color", "mauve");
    await call(`${current.url}/v1/kv/color`);
    const ui = await open(leader, "#/keys?key=color");
    await ui.shows("mauve", ".view");
    // The member that is behind responds first, and no request times out.
    await ui.page.evaluate("AbortSignal.timeout = () => new AbortController().signal");
    const firstResponse = ui.page.waitForResponse(`${behind.url}/v1/overview`);
    await ui.page.route(`${current.url}/v1/overview`, async (route) => {
      await firstResponse;
      await route.continue();
    });
    await leader.kill();
    await ui.shows("stopped responding", ".notice");
    expect(await ui.page.locator(".foot").textContent()).toContain(`Connected to ${current.name}`);

    await current.kill();
    await ui.shows(`Connected to ${behind.name}, which has older data.`, ".notice");
    await ui.shows("ochre", ".view");
    await ui.shows("Data may be out of date", ".banner");
  });

  test("searches at one revision", async () => {
    const { cluster, client } = await start({ size: 1 });
    await client.put("job", "");
    const ui = await open(cluster.member("n1"), "#/keys");
    // The key moves between the search by prefix and the scan of all keys.
    await ui.page.route(/\/v1\/kv\?.*prefix=&.*limit=1000/, async (route) => {
      await client.txn({
        success: [{ delete: { key: "job" } }, { put: { key: "done/job", value: "" } }],
      });
      await route.continue();
    });
    await ui.fill("Search keys", "job");
    await ui.shows(/results? in/, ".tree");
    expect(await client.get("job")).toBeNull();
    expect(await ui.page.locator(".tree .row").allTextContents()).toEqual(["job"]);
  });

  test("drops the recent changes of a cluster that was replaced", async () => {
    const { cluster } = await start({ size: 1 });
    const node = cluster.member("n1");
    for (const value of ["1", "2"]) await put(node, "before", value);
    const ui = await open(node, "#/keys");
    await ui.shows("before", ".changes");
    await node.kill();
    node.wipe();
    node.start();
    await until("the new cluster is ready", () => node.isReady());
    await put(node, "after", "1");
    await ui.shows("after", ".listing");
    await ui.shows("after", ".changes");
    expect(await ui.page.locator(".changes li").count()).toBe(1);
  });
});
