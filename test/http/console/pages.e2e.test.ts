/** Each view of the console in a real browser. The tests share one node and one tab. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { dateTime, localInput } from "../../../src/http/console/format.js";
import { POD } from "./pod.ts";
import { browserPath, launchBrowser } from "../../support/browser.ts";
import { basic, call, get, put } from "../../support/client.ts";
import { Cluster, type Member } from "../../support/cluster.ts";
import { ConsolePage } from "./console-page.ts";
import { PROGRAM } from "../../support/node-process.ts";
import { until } from "../../support/until.ts";

describe.skipIf(browserPath === null)(browserPath === null ? "no Chromium" : "the web UI", () => {
  let browser: Browser;
  let cluster: Cluster;
  let node: Member;
  let ui: ConsolePage;
  let page: Page;

  const api = async (method, path: string, body?: unknown, headers = {}) => {
    return (await call(node.url + path, { method, body, headers })).body;
  };
  /** Writes byte strings in one transaction, and returns its revision. */
  const putAll = async (pairs: [string, string][], terms = {}) => {
    const encodings = { key_encoding: "base64", encoding: "base64" };
    const success = pairs.map(([key, value]) => ({
      put: { key: btoa(key), value: btoa(value), ...encodings, ...terms },
    }));
    return Number((await api("POST", "/v1/txn", { success })).revision);
  };
  const numbered = (prefix: string, count: number, value = "v"): [string, string][] => {
    return Array.from({ length: count }, (_, at) => [`${prefix}${100 + at}`, value]);
  };

  beforeAll(async () => {
    [cluster, browser] = await Promise.all([
      Cluster.start({ size: 1 }),
      launchBrowser(browserPath),
    ]);
    node = cluster.member("n1");
    await put(node, "app/eu/host-7", "ten");
    ui = await ConsolePage.open(browser, `${node.url}/`);
    page = ui.page;
    // Without the page, each test would wait for its whole timeout.
    await page.locator("main").waitFor();
  });

  afterAll(async () => {
    await browser.close();
    await cluster[Symbol.asyncDispose]();
  });

  test("opens at a node's address, and shows the cluster", async () => {
    await ui.shows("The cluster is healthy");
    await ui.shows("n1", ".ring .node.leader");
    await ui.shows(/Quota.* of \d/, ".storage .meter");
    expect(page.url()).toBe(`${node.url}/ui`);
  });

  test("finds a key with the keyboard, and shows its changes live", async () => {
    await page.keyboard.press("/");
    await page.keyboard.type("u/HOST");
    await page.keyboard.press("Enter");
    await ui.shows("ten", "pre.value");
    await put(node, "app/eu/host-7", "eleven");
    await ui.shows("eleven", "pre.value");
    await page.keyboard.press("ArrowDown");
    await ui.shows("app/eu/host-7", ".tree .row:focus");
    await ui.fill("Search keys", "");
  });

  test("has a URL for each view, which survives back, forward and reload", async () => {
    await page.getByRole("link", { name: "Hex" }).click();
    await expect.poll(() => ui.hash).toBe("#/keys?key=app/eu/host-7&view=hex");
    await page.goBack();
    await page.locator("pre.hex").waitFor({ state: "detached" });
    await page.goForward();
    await page.reload();
    await ui.shows("65 6c 65 76 65 6e", "pre.hex");
  });

  test("is read-only at first, and loads the editor only when editing is enabled", async () => {
    expect(ui.requests.filter((url) => url.includes("codemirror"))).toEqual([]);
    await ui.click("Edit");
    await ui.confirm("Enable editing");
    await ui.shows("eleven", ".cm-content");
  });

  test("asks for confirmation before it discards an unsaved draft", async () => {
    await ui.type("mine");
    const { hash } = ui;
    await page.getByRole("link", { name: "Users" }).click();
    await ui.confirm("Keep editing");
    await page.waitForURL((url) => url.hash === hash);
    await page.goBack();
    await ui.confirm("Keep editing");
    await page.waitForURL((url) => url.hash === hash);
    await ui.shows("mine", ".cm-content");
    const unload = 'dispatchEvent(new Event("beforeunload", { cancelable: true }))';
    expect(await page.evaluate(unload)).toBe(false);
  });

  test("does not overwrite a concurrent change", async () => {
    const interfere = async (route) => {
      await put(node, "app/eu/host-7", "theirs");
      await route.continue();
    };
    await page.route("**/v1/txn", interfere, { times: 1 });
    await ui.click("Save");
    await ui.shows("theirs", ".comparison .removed");
    expect(await get(node, "app/eu/host-7")).toBe("theirs");
    await ui.click("Keep my draft");
    await ui.save();
    expect(await get(node, "app/eu/host-7")).toBe("mine");
  });

  test("validates edited JSON, and preserves large numbers, CRLF and the key's TTL", async () => {
    await putAll([["app/json", '{"id":\r\n1234567890123456789}']], { ttl: 600 });
    await ui.go("#/keys?key=app/json");
    await ui.shows("1234567890123456789", ".json .numeral");
    await ui.click("Edit");
    await ui.shows("1234567890123456789", ".cm-line span");
    await ui.type('{"id":\n1234567890123456788');
    await ui.shows("Invalid JSON", ".problem");
    expect(await ui.button("Save").isDisabled()).toBe(true);
    await page.keyboard.insertText("}\n");
    await ui.save();
    expect(await api("GET", "/v1/kv/app/json")).toMatchObject({
      value: '{"id":\r\n1234567890123456788}\r\n',
      ttl_ms: expect.any(Number),
    });
    await page.getByRole("link", { name: "History" }).click();
    await page.locator("tr", { hasText: "Version 1" }).getByText("Compare").click();
    await ui.shows("1234567890123456789", ".comparison .removed");
  });

  test("creates, opens and deletes a binary key with a TTL", async () => {
    await ui.go("#/keys?prefix=bin%FF/");
    await ui.click("New key");
    await page.keyboard.type("\\x00k");
    await ui.click("Hex");
    await ui.type("00 fe ff");
    await ui.fill("TTL in seconds", "600");
    await ui.save();
    await ui.shows("00 fe ff", "pre.hex");
    await ui.shows("\\x00k", ".tree .row[aria-current]");
    const read = () => api("GET", "/v1/kv?prefix=bin");
    expect((await read()).items).toMatchObject([
      { key: btoa("bin\xff/\0k"), value: btoa("\0\xfe\xff"), ttl_ms: expect.any(Number) },
    ]);
    await ui.click("Delete…");
    expect(await ui.button("Delete").isDisabled()).toBe(true);
    await ui.fill("Type the key to confirm", "bin\\xff/\\x00k");
    await ui.confirm("Delete");
    expect((await read()).items).toEqual([]);
    await ui.click("Undo", ".notice");
    await ui.shows(/x00kwill be restored/, "dialog");
    await ui.confirm("Cancel");
  });

  test("decodes a Kubernetes object, and shows markup as text", async () => {
    const markup = "<img src=x onerror=alert(1)>";
    await putAll([
      ["/registry/pod", POD],
      [`/registry/${markup}`, markup],
    ]);
    await ui.go("#/keys?prefix=/registry/");
    await ui.shows(markup, "td.preview");
    expect(await page.locator("img").count()).toBe(0);
    await page.locator(".listing").getByRole("link", { name: "pod" }).click();
    await ui.shows(/Pod.*web-7d9f.*shop.*frontend/, ".kubernetes");
  });

  test("reverts a prefix to an earlier time, and skips a concurrently modified key", async () => {
    const revision = await putAll(["a", "b", "same"].map((key) => [`cfg/${key}`, "old"]));
    const timeOf = async (at: number) => (await api("GET", `/v1/history?revision=${at}`)).time;
    const time = await timeOf(revision);
    await until("the second has passed", () => Date.now() > Date.parse(time) + 2_000);
    await putAll([
      ["cfg/a", "new"],
      ["cfg/c", "new"],
      ["cfg/same", "old"],
    ]);
    await api("DELETE", "/v1/kv/cfg/b");
    await ui.go("#/keys?prefix=cfg/");
    await ui.shows("History reaches back to");
    expect(await page.getByRole("slider").count()).toBe(0);
    await ui.click("Go to a time…");
    await ui.fill("Time", "2001-01-01T00:00");
    await ui.click("Show");
    await ui.shows("The history reaches back only to", ".problem");
    await ui.fill("Time", localInput(time));
    await ui.click("Show");
    await ui.shows(`3 keys at revision ${revision} (${dateTime(time)})`);
    await ui.shows(dateTime(time), ".listing time");
    await page.getByRole("link", { name: "Compare and undo" }).click();
    await ui.shows(
      /cfg\/awill be reverted.*cfg\/bwill be restored.*cfg\/cwill be deleted/,
      ".differences",
    );
    await ui.shows("old", ".differences .added");
    await ui.shows("3 of 3 keys selected");
    await ui.click("Undo…");
    await putAll([["cfg/c", "newer"]]);
    await ui.confirm("Undo");
    await ui.shows(/Returned 2 keys.*cfg\/cchanged meanwhile/, "dialog");
    await ui.confirm("Close");
    const values = async () => (await api("GET", "/v1/kv?prefix=cfg/")).items.map((i) => i.value);
    expect(await values()).toEqual(["old", "old", "newer", "old"]);
    await ui.click("Review or revert");
    await page.getByLabel("Undo cfg/c").uncheck();
    await ui.click("Undo…");
    await ui.confirm("Undo");
    expect(await values()).toEqual(["new", "newer", "old"]);
    await page.getByRole("slider").waitFor({ state: "detached" });
  });

  test("undoes the delete of a prefix, and keeps a key that was added since", async () => {
    await putAll(numbered("many/a", 100));
    await putAll(numbered("many/b", 29));
    await putAll([["many/ttl ", "v"]], { ttl: 600 });
    await ui.go("#/keys?prefix=many/");
    await ui.click("Next", "[aria-label='Pages of many/']");
    await ui.shows("a150", ".tree .row");
    await ui.click("Delete all…");
    await ui.fill("Type the prefix to confirm", "many/");
    await ui.confirm("Delete");
    await ui.shows("Deleted 130 keys");
    await putAll([["many/later", "v"]]);
    await ui.click("Undo", ".notice");
    await ui.shows("Create 130 keys again", "dialog");
    await ui.confirm("Undo");
    await ui.click("Dismiss");
    expect((await api("GET", "/v1/kv?prefix=many/&count_only")).count).toBe(131);
    expect((await api("DELETE", "/v1/kv/many/later")).deleted).toBeTruthy();
  });

  test("charts storage, quotas and traffic by prefix, with keyboard navigation", async () => {
    await api("PUT", "/v1/quotas", { prefix: "many/", max_keys: 150 });
    await ui.go("#/usage");
    await ui.shows(/many\/130 keys.*86%of 150 keys/, ".space .bar-row.amber");
    await ui.shows("130 of 150 keys", ".quotas");
    await ui.shows("cfg/", "[aria-label='Busiest prefixes'] .bar-row");
    await ui.shows("127.0.0.1", "[aria-label='Busiest clients'] .bar-row");
    await page.locator(".space .bar-row", { hasText: "/registry/" }).press("Enter");
    await ui.shows("<img src=x", ".space .bar-row");
    expect(await page.locator("img").count()).toBe(0);
    await page.keyboard.press("Tab");
    await page.keyboard.press("Enter");
    await ui.shows("many/", ".space .bar-row");
    await ui.go("#/usage?prefix=none/");
    await ui.shows("There are no keys here", ".space");
  });

  test("releases a lock and revokes a lease from paginated lists", async () => {
    await api("POST", "/v1/leases", { id: 7, ttl: 600 });
    await putAll(numbered("svc/", 21), { lease: 7 });
    await Promise.all(
      numbered("job-", 12).map(([name]) => api("POST", `/v1/locks/${name}`, { ttl: 600 })),
    );
    await ui.go("#/leases");
    await page.locator("main > :first-child[aria-label=Locks] time").first().waitFor();
    await ui.click("Next", "[aria-label=Locks]");
    await ui.click("Release…", "[aria-label=Locks] tr:has-text('job-111')");
    await ui.confirm("Release");
    expect((await api("GET", "/v1/locks/job-111")).holder).toBeNull();
    await page.getByRole("link", { name: "and more" }).click();
    await ui.click("Next", ".lease");
    await ui.shows("svc/120", ".lease");
    await ui.click("Revoke…");
    await ui.confirm("Revoke");
    await ui.shows("Revoked lease 7 and deleted 21 keys");
  });

  test("manages roles, users, authentication and tokens", async () => {
    await ui.go("#/users");
    await ui.click("New role");
    await ui.fill("Name", "team");
    await ui.click("Add permission");
    await ui.fill("Prefix", "cfg/");
    await ui.confirm("Create");
    await ui.shows("Read prefix cfg/");
    await ui.click("New user");
    await ui.fill("Name", "reader");
    await ui.fill("Password", "its own");
    await page.getByLabel("team").check();
    await ui.confirm("Create");
    await ui.click("Enable…");
    await ui.fill("New password for root", "a long one");
    await ui.fill("Repeat the password", "a long one");
    await ui.confirm("Enable");
    await ui.shows("this session");
    await ui.click("New token");
    await page.getByLabel("User", { exact: true }).selectOption("reader");
    await ui.fill("Your password", "a long one");
    await ui.confirm("Create");
    const token = await page.getByLabel("Token", { exact: true }).inputValue();
    const whoAmI = () => api("GET", "/v1/auth", undefined, { authorization: `Bearer ${token}` });
    expect((await whoAmI()).user).toBe("reader");
    await ui.confirm("Done");
    await ui.click("Revoke…", "[aria-label=Tokens] tr:has-text('reader')");
    await ui.confirm("Revoke");
    expect((await whoAmI()).code).toBe("INVALID_TOKEN");
  });

  test("downloads a restorable backup with the user's token", async () => {
    await ui.go("#/cluster");
    const [download] = await Promise.all([
      page.waitForEvent("download"),
      ui.click("Download backup"),
    ]);
    const file = join(cluster.folder, download.suggestedFilename());
    await download.saveAs(file);
    const target = ["--name", "r", "--data-dir", join(cluster.folder, "restored")];
    const output = execFileSync(process.execPath, [PROGRAM, "restore", file, ...target]);
    const { keys, revision } = await api(
      "GET",
      "/v1/status",
      undefined,
      basic("root", "a long one"),
    );
    expect(JSON.parse(String(output))).toMatchObject({ keys, revision });
  });

  test("has no horizontal scrolling at 390 pixels", async () => {
    await page.setViewportSize({ width: 390, height: 844 });
    for (const hash of ["#/keys", "#/usage", "#/leases", "#/users", "#/cluster"]) {
      await ui.go(hash);
      await page.locator("main table, .bar-row").first().waitFor();
      expect([hash, await page.evaluate("document.documentElement.scrollWidth")]).toEqual([
        hash,
        390,
      ]);
    }
    await page.setViewportSize({ width: 1366, height: 768 });
  });

  test("shows a user only the keys that the user can read", async () => {
    await ui.click("Sign out");
    await ui.go("#/keys");
    await ui.signIn("reader", "a wrong one");
    await page.getByRole("alert").waitFor();
    await ui.signIn("reader", "its own");
    await ui.shows("cfg/", ".tree .row");
    expect(await page.locator(".tree .row", { hasText: "app/" }).count()).toBe(0);
    await ui.fill("Search keys", "sam");
    await ui.shows("1 result in 3 keys");
    await ui.go("#/usage");
    await ui.shows("Only operators can see prefix quotas");
    await ui.shows("This needs read permission for all keys");
    await page.locator(".space").getByRole("link", { name: "cfg/" }).click();
    await ui.shows("same", ".space .bar-row");
    await ui.go("#/users");
    await ui.shows("You can see your own account");
  });

  test("made no cross-origin request and logged no error in the tests above", () => {
    expect(ui.requests.filter((url) => new URL(url).origin !== node.url)).toEqual([]);
    expect(ui.errors).toEqual([]);
  });
});
