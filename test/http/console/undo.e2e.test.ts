/** Repairs another client's mistake in the console. */
import { expect, test } from "vitest";
import { browserPath } from "../../support/browser.ts";
import { ConsolePage } from "./console-page.ts";
import { capture, start } from "./console-site.ts";

test.skipIf(browserPath === null)("a deleted prefix is repaired in three steps", async () => {
  const { browser, url, api } = await start();
  const count = async () => (await api("GET", "/v1/kv?prefix=app/flags/&count_only")).count;
  const keys = Array.from({ length: 120 }, (_, at) => `app/flags/${100 + at}`);
  await api("POST", "/v1/txn", { success: keys.map((key) => ({ put: { key, value: "on" } })) });
  await api("PUT", "/v1/kv/app/port", { value: "8080", ttl: 600 });
  await api("DELETE", "/v1/kv?prefix=app/flags/");
  // The delete is further back than the first span that the console searches.
  for (let at = 0; at < 250; at++) await api("PUT", "/v1/kv/other", { value: "v" });

  const ui = await ConsolePage.open(browser, `${url}/ui#/keys?prefix=app/`);
  const row = (text: RegExp) => ui.page.locator(".changes li", { hasText: text });
  const deleted = row(/\d\d:\d\d:\d\d\s[A-Z]+.*flags\/ 120 keys deleted/);
  await deleted.waitFor();
  await capture(ui, "changes");
  await deleted.getByRole("button", { name: "Undo from here" }).click();
  await ui.shows(/Create 120 keys again.*app\/flags\/100will be restored/, "dialog");
  await capture(ui, "preview");
  expect(await count()).toBe(0);
  await ui.confirm("Enable editing and undo");
  expect(await count()).toBe(120);
  await row(/120 keys created.*revision 255/).waitFor();
  await capture(ui, "repaired");

  await ui.go("#/keys?key=app/port");
  await ui.shows("8080", ".view");
  await api("DELETE", "/v1/kv/app/port");
  await ui.shows("This key does not exist");
  await api("PUT", "/v1/quotas", { prefix: "app/", max_keys: 120 });
  await row(/deleted/)
    .getByRole("button")
    .click();
  await ui.shows('"app/" would have 121 keys, but its quota is 120', "dialog");
  await capture(ui, "refused");
  expect(await ui.button("Undo", "dialog").count()).toBe(0);
  await ui.confirm("Cancel");
  await api("PUT", "/v1/quotas", { prefix: "app/", max_keys: 130 });
  await row(/deleted/)
    .getByRole("button")
    .click();
  await ui.confirm("Undo");
  expect(await api("GET", "/v1/kv/app/port")).toMatchObject({ ttl_ms: expect.any(Number) });

  // `app/` has nearly all bytes, but is not split into its children, as it has a quota.
  await api("POST", "/v1/admin/compact", { revision: (await api("GET", "/v1/history")).revision });
  await ui.go("#/usage");
  await ui.shows(/app\/121 keys.*of 130 keys/, ".space .bar-row");
  expect(ui.errors).toEqual([]);
});

test.skipIf(browserPath === null)("a large undo gets the node's longest timeout", async () => {
  const { browser, url, api } = await start();
  await api("PUT", "/v1/kv/app/large", { value: "x".repeat(300_000) });
  await api("DELETE", "/v1/kv/app/large");
  const ui = await ConsolePage.open(browser, `${url}/ui#/keys?prefix=app/`);
  await ui.page
    .locator(".changes li", { hasText: /deleted/ })
    .getByRole("button")
    .click();
  await ui.confirm("Enable editing and undo");
  expect((await api("GET", "/v1/kv/app/large")).value).toHaveLength(300_000);
  expect(ui.requests).toContainEqual(expect.stringContaining("/v1/txn?timeout=60s"));
});

test.skipIf(browserPath === null)("an undo from a row keeps 100 unrelated writes", async () => {
  const { browser, url, api } = await start();
  const put = (value, ...keys) =>
    api("POST", "/v1/txn", { success: keys.map((key) => ({ put: { key, value } })) });
  const list = async (prefix) => (await api("GET", `/v1/kv?prefix=${prefix}&limit=1000`)).items;
  const values = async (prefix) => (await list(prefix)).map(({ value }) => value);
  const shop = ["shop/cart", "shop/prices/tea"];
  await put("good", ...shop, "workshop");
  await api("DELETE", "/v1/kv?prefix=shop/");
  for (let at = 0; at < 100; at++) await put("kept", `bank/${at}`);
  const unrelated = await list("bank/");
  expect(unrelated).toHaveLength(100);

  const ui = await ConsolePage.open(browser, `${url}/ui#/keys`);
  const undoFrom = (revision: number) =>
    ui.page
      .locator(".changes li", { hasText: `revision ${revision}` })
      .getByRole("button")
      .click();
  await ui.fill("Search keys", "shop");
  await ui.shows("2 results");
  await ui.page.locator(".tree .row", { hasText: "shop/deleted" }).click();
  await ui.shows("2 keys deleted", ".changes");
  await capture(ui, "search");
  await undoFrom(3);
  await ui.confirm("Enable editing and undo");
  expect(await values("shop/")).toEqual(["good", "good"]);
  await ui.shows("3 results");

  // Among the changes of all keys, a row stands for its folder, its key, or all keys.
  for (const [keys, scope] of [
    [shop, " in shop/"],
    [["shop/cart"], " in shop/cart"],
    [["shop/cart", "workshop"], ""],
  ] as const) {
    const mistake = Number((await put("wrong", ...keys)).revision);
    await put("kept", `later/${mistake}`);
    await ui.go("#/keys");
    await ui.shows("later/", ".changes");
    await undoFrom(mistake);
    await ui.shows(RegExp(`^Take back revision ${mistake}( \\(.*\\))?${scope}\\?$`), "dialog h2");
    await ui.previewEarlierState("all keys");
    await ui.shows(/later\/\d+will be deleted/, "dialog");
    await capture(ui, `wider-${mistake}`);
    await ui.click("Preview only this change", "dialog");
    await ui.confirm("Undo");
    expect([...(await values("shop/")), ...(await values("workshop"))]).toEqual([
      "good",
      "good",
      "good",
    ]);
  }
  expect(await values("later/")).toEqual(["kept", "kept", "kept"]);
  expect(await list("bank/")).toEqual(unrelated);
  expect(ui.errors).toEqual([]);
});
