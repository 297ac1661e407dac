/** The console while its cluster restarts, or has no quorum. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { browserPath } from "../../support/browser.ts";
import { call } from "../../support/client.ts";
import { Cluster, type Member } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";
import { sharedBrowser } from "./console-site.ts";

const PASSWORD = "a long one";
/** A lone node gives up its wait for a quorum after one election timeout. */
const STAYS_STARTING = { "election-ms": 60_000 };

describe.skipIf(browserPath === null)("the console", () => {
  const open = sharedBrowser();
  let cluster: Cluster;

  beforeAll(async () => {
    const settings = { "election-ms": 1_000, "root-password": PASSWORD };
    cluster = await Cluster.start({ settings });
  });
  afterAll(() => cluster[Symbol.asyncDispose]());

  async function startStopped(): Promise<void> {
    for (const member of cluster.members) if (!member.isRunning) member.start();
    await cluster.ready();
  }
  beforeEach(startStopped);

  const killAll = () => Promise.all(cluster.members.map((member) => member.kill()));

  async function startAlone(member: Member): Promise<void> {
    member.start(STAYS_STARTING);
    await member.process.waitForLog(/^clients: /);
  }

  test("stays on its page and signed in when another member starts first", async () => {
    const [own, other] = cluster.members;
    const ui = await open(`${own.url}/ui#/cluster`);
    await ui.signIn("root", PASSWORD);
    await ui.shows("The cluster is healthy");
    await killAll();
    await ui.shows("is not responding");
    await startAlone(other);
    // The console asks this to learn whether the member is up, but refuses the page.
    for (let probes = 0; probes < 3; probes++) {
      await Promise.race([
        ui.page.waitForRequest(`${other.url}/livez`),
        ui.page.waitForURL(`${other.url}/**`),
      ]);
    }
    expect(new URL(ui.page.url()).origin).toBe(own.url);
    await other.kill();
    await startStopped();
    await ui.shows("The cluster is healthy");
    await ui.shows("root", ".session .user");
    expect(new URL(ui.page.url()).origin).toBe(own.url);
  });

  test("gets no overview from a starting node, which cannot check a user yet", async () => {
    const [own] = cluster.members;
    await killAll();
    await startAlone(own);
    await own.process.waitForLog(/^members /);
    expect((await call(`${own.url}/v1/overview`)).body.code).toBe("NOT_READY");
    await own.kill();
  });

  test("fails over from a page that was loaded while its node started", async () => {
    const [own] = cluster.members;
    await killAll();
    await startAlone(own);
    const ui = await open(`${own.url}/ui#/usage`);
    await ui.shows("is unavailable", ".banner");
    const lastPoll = await ui.delayResponse("**/ui/sign-in");
    await startStopped();
    await lastPoll.arrived;
    // The page is about to be replaced, and would lose what its user types.
    expect(await ui.page.locator(".sign-in").count()).toBe(0);
    lastPoll.release();
    await ui.signIn("root", PASSWORD);
    await ui.shows(`Connected to ${own.name}`, ".foot");
    await own.kill();
    await ui.shows(new RegExp(`Connected to (?!${own.name})`), ".foot");
    await ui.shows("root", ".session .user");
    expect(ui.page.url()).toBe(`${own.url}/ui#/usage`);
  });

  test("keeps the reason for a failed sign-in until there is a quorum again", async () => {
    await killAll();
    await startStopped();
    const [own, ...others] = cluster.members;
    const ui = await open(`${own.url}/ui`);
    await ui.shows("Sign in", "h1");
    await Promise.all(others.map((member) => member.kill()));
    await until("the node has noticed", async () => !(await own.isReady()));
    await ui.signIn("root", PASSWORD);
    await ui.shows(/leader|quorum/, ".sign-in .problem");
    for (let polls = 0; polls < 5; polls++) await ui.page.waitForResponse("**/ui/sign-in");
    expect(await ui.page.locator(".sign-in").innerText()).toMatch(/leader|quorum/);
    await startStopped();
    await ui.shows("You can try again", ".sign-in");
  });
});
