/** The console's rankings, search results and lists of locks say what the cluster holds. */
import { describe, expect, test } from "vitest";
import { browserPath } from "../../support/browser.ts";
import { capture, sharedSite } from "./console-site.ts";

const LOCKS = "[aria-label=Locks]";
const LEASES = "[aria-label=Leases]";
const REGISTRATIONS = "[aria-label='Elections and service registrations']";

describe.skipIf(browserPath === null)("the console", () => {
  const { api, open } = sharedSite();
  const put = (key, value = "v", terms = {}) =>
    api("PUT", `/v1/kv/${encodeURIComponent(key)}`, { value, ...terms });

  test("ranks the prefixes as the API does, also if one holds nearly everything", async () => {
    for (let at = 0; at < 60; at++) await put(`tenants/t${at}/data`, "x".repeat(10_000 + at));
    await put("big/one", "x".repeat(50_000));
    await put("small/one");
    const ui = await open("#/usage");
    await ui.shows("big/", ".space .bar-row");
    const ranked = await ui.page.locator(".space li:not(.nested) .key").allInnerTexts();
    expect(ranked).toEqual(["tenants/", "big/", "small/"]);
    expect(ranked).toEqual((await api("GET", "/v1/usage")).children.map(({ prefix }) => prefix));
    const nested = await ui.page.locator(".space .nested .key").allInnerTexts();
    expect(nested.slice(0, 2)).toEqual(["tenants/t59/", "tenants/t58/"]);
    await capture(ui, "dominant-prefix");
  });

  test("does not count its own reads among the busiest prefixes", async () => {
    await put("viewed/key", "looked at");
    const ui = await open("#/keys?key=viewed/key");
    await ui.shows("looked at", ".view");
    await ui.go("#/leases");
    await ui.shows("No locks are held");
    await put("marker/key");
    const rows = async (by) => (await api("GET", `/v1/top?by=${by}`)).rows;
    await expect.poll(async () => JSON.stringify(await rows("prefix"))).toContain("marker/");
    expect((await rows("prefix")).filter(({ reads }) => reads > 0)).toEqual([]);
    expect((await rows("client"))[0].reads).toBeGreaterThan(0);
  });

  test("ignores accents anywhere in a name or in the search, and marks the match", async () => {
    for (const key of ["Café Zürich", "Łódź", "plain/resume", "किताब", "कताब"]) await put(key);
    const ui = await open("#/keys");
    for (const [text, marked] of [
      ["zurich", "Zürich"],
      ["cafe z", "Café Z"],
      ["lodz", "Łódź"],
      ["résumé", "resume"],
      // The vowel signs of other scripts are not accents.
      ["किता", "किता"],
    ]) {
      await ui.fill("Search keys", text);
      await ui.shows(marked, ".tree mark");
      await ui.shows("1 result", ".tree");
      expect(await ui.page.locator(".tree mark").allInnerTexts()).toEqual([marked]);
    }
  });

  test("does not take a service registration for a lock, and shows what it deletes", async () => {
    const grant = async () => (await api("POST", "/v3/lease/grant", { TTL: 600 })).ID;
    const keys: string[] = [];
    for (const address of ["10.0.0.1:80", "10.0.0.2:80"]) {
      const lease = await grant();
      keys.push(`services/web/${BigInt(lease).toString(16)}`);
      await api("POST", "/v3/kv/put", { key: btoa(keys.at(-1)), value: btoa(address), lease });
    }
    const lease = await grant();
    const { key } = await api("POST", "/v3/lock/lock", { name: btoa("jobs/nightly"), lease });
    const ui = await open("#/leases");
    await ui.shows("jobs/nightly", LOCKS);
    expect(await ui.page.locator(LOCKS).innerText()).not.toContain("services/web");
    await ui.click("Release…", LOCKS);
    await ui.shows(atob(key), "dialog");
    await ui.click("Cancel", "dialog");

    await ui.shows("10.0.0.1:80", REGISTRATIONS);
    await capture(ui, "registrations");
    await ui.click("Delete oldest key…", REGISTRATIONS);
    await ui.shows(keys[0], "dialog");
    await ui.shows("10.0.0.1:80", "dialog");
    await capture(ui, "delete-registration");
    await ui.confirm("Delete");
    const left = (await api("GET", "/v1/kv?prefix=services/")).items;
    expect(left.map((item) => item.key)).toEqual([keys[1]]);
    await ui.page.getByLabel("Hide values").check();
    await ui.lacks("10.0.0.2:80", REGISTRATIONS);
    await ui.page.getByLabel("Hide values").uncheck();
  });

  test("lists a lock only as a lock, and shows no lease ID for the TTL of a key", async () => {
    for (let at = 0; at < 25; at++) await api("POST", `/v1/locks/job-${at}`, { ttl: 600 });
    await put("sessions/ann", "here", { ttl: 600 });
    const lease = String((await api("GET", "/v1/kv/sessions/ann")).lease);
    // This ID is above those of all TTLs.
    await api("POST", "/v3/lease/grant", { ID: String(2n ** 60n), TTL: 600 });
    const ui = await open("#/leases");
    await ui.shows("job-0", LOCKS);
    await ui.shows(/./, `${LEASES} tbody`);
    const listed = await ui.page.locator(LEASES).innerText();
    expect(listed).toContain(String(2n ** 60n));
    expect(listed).not.toMatch(new RegExp(`job-|sessions/|Page|${lease}`));
    await ui.go("#/keys?key=sessions/ann");
    await ui.shows("Expires", ".pane .facts");
    expect(await ui.page.locator(".pane").innerText()).not.toContain(lease);
  });

  test("says that a backup was cut off, and saves no file", async () => {
    const ui = await open("#/cluster");
    let downloads = 0;
    ui.page.on("download", () => downloads++);
    // A route cannot cut off a response, so the page's own stream fails.
    await ui.page.evaluate(() => {
      const original = fetch;
      globalThis.fetch = async (url, init) => {
        const response = await original(url, init);
        if (!response.url.endsWith("/backup")) return response;
        const cut = new TransformStream({ flush: (out) => out.error(new TypeError("network")) });
        return new Response(response.body.pipeThrough(cut), response);
      };
    });
    await ui.click("Download backup");
    await ui.shows("The backup failed", ".notice");
    const text = await ui.page.locator(".notice").innerText();
    expect(text).toMatch(/was cut off after [\d.]+ .?B.*No file was saved/);
    expect(downloads).toBe(0);
  });

  // This enables authentication, so it comes last.
  test("warns before a loss of one's own root role, and asks for no missing password", async () => {
    await api("PUT", "/v1/users/ann", { roles: ["root"] });
    const { token } = await api("POST", "/v1/tokens", { user: "ann" });
    await api("PUT", "/v1/auth", { enabled: true, password: "a long one" });
    const ui = await open("#/users", { isLocked: true });
    await ui.signIn("ann", "she has none");
    await ui.shows("A user without a password", ".sign-in .problem");
    await ui.page.getByText("Use a token instead").click();
    await ui.fill("Token", token);
    await ui.click("Sign in");
    await ui.page.getByRole("switch").click();
    await ui.click("New token");
    await ui.shows("you have no password", "dialog");
    expect(await ui.page.locator("dialog input").count()).toBe(0);
    await ui.click("Close", "dialog");
    await ui.click("Edit", "tr:has(th:text-is('ann'))");
    await ui.shows("This user has no password", "dialog");
    await ui.page.getByRole("checkbox", { name: "root" }).uncheck();
    await ui.click("Save", "dialog");
    await ui.shows("You will lose the root role", "dialog .warning");
    await ui.confirm("Save anyway");
    await ui.shows("You can see your own account");
  });
});
