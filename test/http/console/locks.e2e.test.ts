/** The console of a cluster that has locks and elections beside its other keys. */
import { expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../../src/client/index.ts";
import { browserPath } from "../../support/browser.ts";
import { until } from "../../support/until.ts";
import { ConsolePage } from "./console-page.ts";
import { capture, start } from "./console-site.ts";

const NOTE = "Renewals of locks are left out";
const browserTest = test.skipIf(browserPath === null);

function clientOf(url: string): QuorateClient {
  const client = new QuorateClient({ endpoints: [url], timeoutMs: 60_000 });
  onTestFinished(() => client.close());
  return client;
}

const changesOf = async ({ page }: ConsolePage) =>
  (await page.locator(".changes li > span").allInnerTexts()).map((text) => text.trim());

browserTest("Recent changes keeps a mistake in view among renewals", async () => {
  const { browser, url, api } = await start();
  const put = (key, value, ttl?) => api("PUT", `/v1/kv/${key}`, { value, ttl });
  const { token } = await api("POST", "/v1/locks/job", { owner: "web-1", ttl: 600 });
  const renew = async (times: number) => {
    // Concurrent renewals would share a revision.
    for (let done = 0; done < times; done++) await api("PUT", "/v1/locks/job", { token, ttl: 600 });
  };
  await put("billing/rate", "0.19");
  await api("DELETE", "/v1/kv?prefix=billing/");
  await renew(3_000);

  const ui = await ConsolePage.open(browser, `${url}/ui#/keys`);
  await ui.shows(NOTE, ".changes");
  const first = ["billing/rate deleted", "billing/rate created", "locks/job/web-1 created"];
  expect(await changesOf(ui)).toEqual(first);
  await capture(ui, "renewals");

  // The open page follows later changes, and only the renewals among them are left out.
  await put("locks/plain/note", "same");
  await put("locks/plain/note", "same");
  await put("locks/edited/ann", "old", 600);
  await renew(50);
  await put("locks/edited/ann", "new", 600);
  await put("session/a/b", "same", 600);
  await put("session/a/b", "same", 600);
  await renew(50);
  await ui.shows(/session\/a\/b\s+updated/, ".changes");
  const later = ["session/a/b", "locks/edited/ann", "locks/plain/note"].flatMap((key) => {
    return [`${key} updated`, `${key} created`];
  });
  expect(await changesOf(ui)).toEqual([...later, ...first.slice(0, 2)]);
  await ui.click("Next", ".changes");
  await ui.shows("Page 2 of 2", ".changes");
  expect(await changesOf(ui)).toEqual(first.slice(2));
  await ui.shows(NOTE, ".changes");

  await ui.page.locator(".changes .hint a").click();
  await ui.shows("Repeated changes", ".changes");
  expect(ui.hash).toBe("#/keys?prefix=locks/");
  expect((await changesOf(ui)).at(-1)).toBe("job/web-1 updated 3,100 times");
  expect(await ui.page.locator(".changes").innerText()).not.toContain(NOTE);
  expect(ui.errors).toEqual([]);
});

browserTest("Recent changes says where too many renewals have ended its search", async () => {
  const { browser, url, api } = await start();
  const lease = (await api("POST", "/v1/leases", { ttl: 600 })).id;
  const success = Array.from({ length: 50 }, (_, at) => {
    return { put: { key: `locks/job-${at}/ann`, value: "ann", lease } };
  });
  const putAll = () => api("POST", "/v1/txn", { success });
  await api("PUT", "/v1/kv/app/old", { value: "v" });
  const revision = Number((await putAll()).revision);
  for (let round = 0; round < 50; round++) await Promise.all(Array.from({ length: 20 }, putAll));

  const ui = await ConsolePage.open(browser, `${url}/ui#/keys`);
  const limit = `For changes up to revision ${revision}, open a prefix`;
  await ui.shows(limit, ".changes");
  await api("PUT", "/v1/kv/app/new", { value: "v" });
  await ui.shows("app/new", ".changes");
  expect(await changesOf(ui)).toEqual(["app/new created"]);
  await ui.shows(limit, ".changes");
  await ui.go("#/keys?prefix=app/");
  await ui.shows(/old\s+created/, ".changes");
});

browserTest("an election of three adds only the entries of its candidates", async () => {
  const { browser, url, api } = await start();
  const client = clientOf(url);
  const campaigns = ["a", "b", "c"].map((name) => {
    return client.election("reporter").campaign(name, { ttlMs: 3_000 });
  });
  const versions = async () =>
    (await api("GET", "/v1/kv?prefix=locks/")).items.map(({ version }) => version);
  await until("the leader has renewed its lock", async () => Math.max(...(await versions())) > 5);

  const ui = await ConsolePage.open(browser, `${url}/ui#/keys`);
  await ui.shows(NOTE, ".changes");
  expect((await changesOf(ui)).filter((text) => !text.endsWith("created"))).toEqual([]);
  await Promise.all(campaigns.map(async (campaign) => (await campaign).resign()));
});

browserTest("All keys shows the keys of locks as one row", async () => {
  const { browser, url, api } = await start();
  const put = (key: string) => api("PUT", `/v1/kv/${key}`, { value: "v" });
  for (let at = 0; at < 25; at++) {
    await api("POST", `/v1/locks/job-${at}`, { owner: "ann@web 1", ttl: 600 });
  }
  const services = Array.from({ length: 17 }, (_, at) => `service/${10 + at}`);
  for (const key of ["app", "locks0", ...services]) await put(key);

  const ui = await ConsolePage.open(browser, `${url}/ui#/keys`);
  const listed = () => ui.page.locator(".listing tbody th").allInnerTexts();
  await ui.shows("service/10", ".listing");
  expect(await listed()).toEqual(["app", "locks/", "locks0", ...services.slice(0, 7)]);
  await capture(ui, "all-keys");
  await ui.click("Next", ".listing");
  await ui.shows("service/26", ".listing");
  expect(await listed()).toEqual(services.slice(7));

  // The row of the locks is now the last of the first page.
  for (let at = 0; at < 8; at++) await put(`b${at}`);
  await ui.click("Previous", ".listing");
  await ui.shows("b7", ".listing");
  expect((await listed()).slice(8)).toEqual(["b7", "locks/"]);
  await ui.click("Next", ".listing");
  await ui.shows("service/10", ".listing");
  expect(await listed()).toEqual(["locks0", ...services.slice(0, 9)]);

  await ui.click("Previous", ".listing");
  await ui.page.locator(".listing a", { hasText: "locks/" }).click();
  await ui.shows("job-0/ann%40web%201", ".listing");
  expect(ui.errors).toEqual([]);
});

browserTest("the list of locks names holders without an owner, and fits a phone", async () => {
  const { browser, url, api } = await start();
  const client = clientOf(url);
  await using _unnamed = await client.lock("by-client", { ttlMs: 600_000 });
  await api("POST", "/v1/locks/by-http", { ttl: 600 });
  await using _named = await client.lock("named", { owner: "web-1", ttlMs: 600_000 });

  const ui = await ConsolePage.open(browser, `${url}/ui#/leases`);
  await ui.shows("web-1", "[data-title=Owner]");
  const unnamed = expect.stringMatching(/^Unnamed \([\da-f]{8}\)$/);
  const owners = await ui.page.locator("[data-title=Owner]").allInnerTexts();
  expect(owners).toEqual([unnamed, unnamed, "web-1"]);
  await capture(ui, "locks");

  for (const width of [320, 390]) {
    await ui.page.setViewportSize({ width, height: 768 });
    const overflowing = await ui.page
      .locator("td[data-title]")
      .evaluateAll((cells) =>
        cells.filter((td) => td.scrollWidth > td.clientWidth).map((td) => td.dataset.title),
      );
    expect(overflowing, `${width} pixels`).toEqual([]);
  }
});

browserTest("each color in Usage has one meaning", async () => {
  const { browser, url, api } = await start();
  for (const key of ["app/a", "app/a", "app/b", "jobs/1"]) {
    await api("PUT", `/v1/kv/${key}`, { value: "v" });
    await api("GET", `/v1/kv/${key}`);
  }
  const ui = await ConsolePage.open(browser, `${url}/ui#/usage`);
  await ui.shows("Writes", ".legend");
  await ui.shows("History", ".legend");
  await capture(ui, "usage");
  for (const colorScheme of ["light", "dark"] as const) {
    await ui.page.emulateMedia({ colorScheme });
    const colors = await ui.page
      .locator(".legend :is(.live, .history, .reads, .writes)")
      .evaluateAll((marks) => marks.map((mark) => getComputedStyle(mark).backgroundColor));
    expect(new Set(colors).size, colorScheme).toBe(4);
  }
});

browserTest("the list of keys shows the renewal of a lease, which changes no key", async () => {
  const { browser, url, api } = await start();
  const { id } = await api("POST", "/v1/leases", { ttl: 50 });
  await api("PUT", "/v1/kv/workers/a", { value: "here", lease: id });
  const ui = await ConsolePage.open(browser, `${url}/ui#/keys?prefix=workers/`);
  const cell = ui.page.locator(".listing tbody td").last();
  const secondsLeft = async () => Number.parseInt(await cell.innerText());
  await until("the TTL has run for a while", async () => (await secondsLeft()) <= 44);
  await until(
    "the renewal is shown",
    async () => {
      await api("PUT", `/v1/leases/${String(id)}`);
      return (await secondsLeft()) > 44;
    },
    60_000,
  );
});
