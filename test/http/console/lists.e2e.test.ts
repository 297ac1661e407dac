/** The console's lists are empty only if there is nothing. The tests share one node. */
import { describe, expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../../src/client/index.ts";
import { browserPath } from "../../support/browser.ts";
import { until } from "../../support/until.ts";
import { capture, sharedSite } from "./console-site.ts";

const LOCKS = "[aria-label=Locks]";

describe.skipIf(browserPath === null)("the console", () => {
  const { node, api, open } = sharedSite();
  const put = (key, terms = {}) =>
    api("PUT", `/v1/kv/${encodeURIComponent(key)}`, { value: "v", ...terms });

  async function takeEtcdLock(name: string) {
    const { ID: lease } = await api("POST", "/v3/lease/grant", { TTL: 600 });
    await api("POST", "/v3/lock/lock", { name: btoa(name), lease });
    return lease;
  }

  test("lists the locks of etcd's clients, also among many leases", async () => {
    await takeEtcdLock("/jobs/nightly");
    const ui = await open("#/leases");
    await ui.shows("/jobs/nightly", `${LOCKS} tr`);
    expect(await ui.page.locator(LOCKS).innerText()).not.toContain("No locks");
    await capture(ui, "etcd-locks");
    const leases = await Promise.all(
      Array.from({ length: 60 }, () => api("POST", "/v1/leases", { ttl: 600 })),
    );
    const last = await takeEtcdLock("/jobs/weekly");
    await ui.shows("/jobs/weekly", `${LOCKS} tr`);
    await ui.click("Release…", `${LOCKS} tr:has-text('nightly')`);
    await ui.confirm("Release");
    await Promise.all(
      [{ id: last }, ...leases].map(({ id }) => api("DELETE", `/v1/leases/${String(id)}`)),
    );
    await ui.shows("No locks are held");
  });

  test("reads only the leases that it shows, if a scan needs fewer requests", async () => {
    const leases = await Promise.all(
      Array.from({ length: 30 }, () => api("POST", "/v1/leases", { ttl: 600 })),
    );
    onTestFinished(async () => {
      await Promise.all(leases.map(({ id }) => api("DELETE", `/v1/leases/${String(id)}`)));
    });
    const ui = await open("#/leases");
    await ui.shows("No locks are held");
    const paths = ui.requests.flatMap((url) => /\/v1\/leases\/\d+/.exec(url) ?? []);
    expect(new Set(paths).size).toBeLessThanOrEqual(10);
  });

  test("finds etcd's locks through their leases, if a scan needs more requests", async () => {
    const lease = await takeEtcdLock("/jobs/hourly");
    onTestFinished(async () => {
      await api("DELETE", `/v1/leases/${String(lease)}`);
    });
    const ui = await open("#/cluster");
    await ui.page.route("**/v1/overview", async (route) => {
      const json = await (await route.fetch()).json();
      await route.fulfill({ json: { ...json, store: { ...json.store, keys: 1_000_000 } } });
    });
    await ui.shows("1,000,000");
    await ui.go("#/leases");
    await ui.shows("/jobs/hourly", `${LOCKS} tr`);
    expect(ui.requests.filter((url) => /\/v1\/kv.*limit=1000/.test(url))).toEqual([]);
  });

  test("returns to the previous page when a page has become empty", async () => {
    const names = Array.from({ length: 11 }, (_, at) => `job-${10 + at}`);
    const locks = await Promise.all(
      names.map((name) => api("POST", `/v1/locks/${name}`, { ttl: 600 })),
    );
    const release = (at) =>
      api("DELETE", `/v1/locks/${names[at]}?token=${String(locks[at].token)}`);
    onTestFinished(async () => {
      await Promise.all(names.map((_, at) => release(at)));
    });
    const ui = await open("#/leases");
    await ui.click("Next", LOCKS);
    await ui.shows("job-20", LOCKS);
    await release(10);
    await ui.shows("job-10", LOCKS);
    await ui.lacks("Page 2", `${LOCKS} .pager`);
  });

  test("offers the lock in place of a lease that each renewal replaces", async () => {
    const client = new QuorateClient({ endpoints: [node().url], timeoutMs: 60_000 });
    onTestFinished(() => client.close());
    await using _held = await client.lock("deploy", { owner: "web-1", ttlMs: 9_000 });
    const [{ key }] = (await api("GET", "/v1/kv?prefix=locks/deploy/")).items;
    const ui = await open(`#/keys?key=${encodeURIComponent(key)}`);
    await ui.page.getByRole("link", { name: "Lock deploy" }).click();
    await ui.shows("web-1", "[aria-label='Lock deploy']");
  });

  test("finds pasted names, other normal forms and expired keys, and follows changes", async () => {
    for (const key of ["two  spaces", "no\u00a0break", "cafe\u0301", "z\u00fcrich"]) await put(key);
    await put("brief", { ttl: 0.1 });
    await until("the key has expired", async () => (await api("GET", "/v1/kv/brief")).code);
    const ui = await open("#/keys");
    for (const [text, found] of [
      ["wo  spaces", "spaces"],
      ["o\u00a0break", "break"],
      ["caf\u00e9", "cafe"],
      ["zu\u0308rich", "rich"],
      ["brief", "briefdeleted"],
    ]) {
      await ui.fill("Search keys", text);
      await ui.shows("1 result", ".tree");
      await ui.shows(found, ".tree .row");
    }
    await put("a/brief");
    await ui.shows("a/brief", ".tree .row");
    await api("DELETE", "/v1/kv/a/brief");
    await ui.shows("a/briefdeleted", ".tree .row");
  });

  test("reveals an open key that is beyond the first page of its folder", async () => {
    const success = Array.from({ length: 120 }, (_, at) => {
      return { put: { key: `wide/${100 + at}/key`, value: "v" } };
    });
    await api("POST", "/v1/txn", { success });
    const ui = await open("#/keys?key=wide/210/key");
    await ui.page.locator(".tree .row[aria-current][title='wide/210/key']").waitFor();
    await capture(ui, "revealed");
  });

  // This enables authentication, so it comes last.
  test("shows a user with a limited role the locks and leases of their keys", async () => {
    const [own, shared, foreign] = await Promise.all(
      [1, 2, 3].map(async () => (await api("POST", "/v1/leases", { ttl: 600 })).id),
    );
    await put("app/worker", { lease: own });
    await put("app/shared", { lease: shared });
    await put("secret/shared", { lease: shared });
    await put("secret/worker", { lease: foreign });
    for (const name of ["mine", "secret"]) await api("POST", `/v1/locks/${name}`, { ttl: 600 });
    await takeEtcdLock("app/leader");
    await takeEtcdLock("secret/leader");
    const permissions = ["app/", "locks/mine/"].map((prefix) => ({ prefix, right: "read" }));
    await api("PUT", "/v1/roles/app", { permissions });
    await api("PUT", "/v1/users/ann", { password: "her own", roles: ["app"] });
    const ui = await open("#/leases");
    await api("PUT", "/v1/auth", { enabled: true, password: "secret" });
    await ui.signIn("ann", "her own");
    await ui.shows(/mine.*app\/leader/, LOCKS);
    await ui.shows(/app\/shared.*app\/worker/, "[aria-label=Leases]");
    await capture(ui, "limited");
    expect(await ui.page.locator("main").innerText()).not.toContain("secret");
    expect(await ui.page.locator(".problem").count()).toBe(0);
    await ui.go(`#/leases?lease=${String(shared)}`);
    await ui.shows(/app\/shared.*keys that you cannot read/s, ".lease");
  });
});
