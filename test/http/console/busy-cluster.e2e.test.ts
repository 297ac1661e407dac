/** Every view of the console, over TLS, beside many tenants, busy keys and held locks. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../../src/client/index.ts";
import { browserPath, launchBrowser } from "../../support/browser.ts";
import { Certificates } from "../../support/certificates.ts";
import { call } from "../../support/client.ts";
import { Cluster } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";
import { ConsolePage } from "./console-page.ts";
import { capture } from "./console-site.ts";

const PASSWORD = "a long one";
const TENANTS = 60;
const HEARTBEATS = 5;
const LOCKS = 12;

/** Three nodes with TLS on both ports, and with authentication. */
async function startCluster() {
  const cluster = await Cluster.start({ stopped: true, settings: { "election-ms": 2_000 } });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const certificates = await Certificates.make(join(cluster.folder, "certs"), []);
  for (const member of cluster.members) {
    await certificates.node(member.name, [member.name, "localhost", "127.0.0.1"]);
    member.start({
      ...certificates.forClients(member.name),
      ...certificates.forPeers(member.name),
      "initial-cluster": cluster.initialCluster.replaceAll("http:", "https:"),
      "root-password": PASSWORD,
    });
  }
  const urls = cluster.members.map(({ url }) => url.replace("http:", "https:"));
  for (const member of cluster.members) await member.process.waitForLog(/^ready to serve/);
  const dispatcher = certificates.agent(null);
  onTestFinished(() => dispatcher.destroy());
  const authorization = `Basic ${btoa(`root:${PASSWORD}`)}`;
  const request = { method: "POST", body: {}, headers: { authorization }, dispatcher };
  const { token } = (await call(`${urls[0]}/v1/tokens`, request)).body;
  const api = async (method, path, body?) => {
    const headers = { authorization: `Bearer ${token}`, "quorate-timeout-ms": "60000" };
    const options = { method, body, headers, dispatcher, timeoutMs: 60_000 };
    const reply = await call(urls[2] + path, options);
    expect(reply.status, JSON.stringify(reply.body)).toBeLessThan(300);
    return reply.body;
  };
  const { ca } = certificates.identity(null);
  const client = new QuorateClient({ endpoints: urls.toReversed(), token, ca, timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  return { cluster, urls, api, client };
}

async function addTenants(api): Promise<void> {
  const success = Array.from({ length: TENANTS }, (_, at) => [
    { put: { key: `tenants/t${at}/config`, value: JSON.stringify({ plan: "basic", at }) } },
    { put: { key: `tenants/t${at}/data`, value: "x".repeat(100_000) } },
  ]);
  for (const operations of success) await api("POST", "/v1/txn", { success: operations });
  await api("PUT", "/v1/kv/big/blob", { value: "x".repeat(500_000) });
  await api("PUT", "/v1/quotas", { prefix: "big/", max_keys: 10 });
}

/** Rewrites some keys every second, until the test ends. */
function keepBusy(client: QuorateClient): void {
  let isOver = false;
  const beat = async (at: number) => {
    for (let count = 0; !isOver; count++) {
      await client.put(`heartbeats/web-${at}`, `beat ${count}`, { ttlMs: 600_000 });
      await sleep(1_000);
    }
  };
  const beats = Array.from({ length: HEARTBEATS }, (_, at) => beat(at));
  onTestFinished(async () => {
    isOver = true;
    await Promise.all(beats);
  });
}

test.skipIf(browserPath === null)("every view works on a busy cluster over TLS", async () => {
  const { cluster, urls, api, client } = await startCluster();
  await addTenants(api);
  for (let at = 0; at < LOCKS; at++) {
    await client.lock(`job-${10 + at}`, { owner: `worker-${at}`, ttlMs: 30_000 });
  }
  const { id: lease } = await api("POST", "/v1/leases", { ttl: 3_600 });
  await api("PUT", "/v1/kv/services/web", { value: "10.0.0.1", lease });
  const mistake = await client.put("tenants/t7/config", '{"plan":"none"}');
  const before = mistake.modRevision - 1;
  expect(before).toBeGreaterThan(TENANTS);
  keepBusy(client);
  await until("the heartbeats outnumber the rows of Recent changes", async () => {
    return (await client.get("heartbeats/web-0"))?.version > 12;
  });

  await using browser = await launchBrowser(browserPath);
  // The test of the production setup covers the browser's trust in the CA.
  const context = await browser.newContext({ ignoreHTTPSErrors: true });
  const ui = await ConsolePage.open(context, `${urls[0]}/ui`);
  await ui.signIn("root", PASSWORD);
  await ui.page.getByRole("switch").click();

  // The URL of each view, and what it must show in which element.
  const views: [string, string | RegExp, string][] = [
    ["cluster", "All 3 members are reachable", ".health"],
    ["keys", /tenants\/t7\/config\s*updated/, ".changes"],
    ["keys?prefix=tenants/", "t0/config", ".listing"],
    ["keys?prefix=heartbeats/", /beat \d+/, ".listing"],
    ["keys?prefix=locks/", "job-10", ".listing"],
    ["keys?key=tenants/t7/config", "none", ".view"],
    ["keys?key=heartbeats/web-0&view=history", /Version \d+/, ".view"],
    [`keys?key=tenants/t7/config&revision=${before}&view=compare`, "basic", ".pane"],
    [`keys?prefix=tenants/&revision=${before}&view=compare`, "t7/config", ".pane"],
    ["usage", /^\s*tenants\/120 keys/, ".space li:first-child"],
    ["usage", "heartbeats/", "[aria-label='Busiest prefixes']"],
    ["usage", "1 of 10 keys", ".quotas"],
    ["usage?prefix=tenants/", "Page 1 of 8", ".space"],
    ["leases", "worker-9", "[aria-label=Locks]"],
    ["leases", "services/web", "[aria-label=Leases]"],
    ["leases?lock=job-21", "worker-11", "[aria-label='Lock job-21']"],
    [`leases?lease=${lease}`, "services/web", ".lease"],
    ["users", "console session", "main"],
  ];
  for (const [at, [hash, text, selector]] of views.entries()) {
    await ui.go(`#/${hash}`);
    await ui.shows(text, selector);
    await ui.lacks(/./, ".loading");
    expect(await ui.page.locator(".problem").allInnerTexts(), hash).toEqual([]);
    await capture(ui, `busy-${at}`);
  }

  await ui.go("#/keys");
  await ui.fill("Search keys", "t59/conf");
  await ui.shows("1 result", ".tree");
  // The mistake is undone through another member.
  await cluster.members[0].kill();
  await ui.shows(/Connected to n[23]/, ".foot");
  await ui.lacks(/./, ".banner");
  await ui.click("Undo from here", ".changes li:has-text('t7/config'):has-text('updated')");
  await ui.confirm("Undo");
  expect((await api("GET", "/v1/kv/tenants/t7/config")).value).toContain("basic");
  expect(ui.errors.filter((error) => !error.includes("inline style"))).toEqual([]);
});
