/** The console writes only what its user has seen and chosen. The tests share one node. */
import { describe, expect, test } from "vitest";
import { browserPath } from "../../support/browser.ts";
import { basic, call } from "../../support/client.ts";
import type { ConsolePage } from "./console-page.ts";
import { capture, sharedSite } from "./console-site.ts";

const TXN = "**/v1/txn";

describe.skipIf(browserPath === null)("the console", () => {
  const { node, api, open } = sharedSite();
  const read = (key) => api("GET", `/v1/kv/${key}`);
  const put = (key, value, terms = {}) => api("PUT", `/v1/kv/${key}`, { value, ...terms });
  const putAll = async (prefix, names, value) => {
    const success = Array.from(names).map((name) => ({ put: { key: prefix + name, value } }));
    return Number((await api("POST", "/v1/txn", { success })).revision);
  };
  const values = async (prefix) =>
    (await api("GET", `/v1/kv?prefix=${prefix}`)).items.map(({ value }) => value).join(" ");
  const ticked = ({ page }: ConsolePage) =>
    page.locator(".differences li:has(input:checked) .key").allInnerTexts();

  async function edit(key: string, text: string) {
    const ui = await open(`#/keys?key=${key}`);
    await ui.click("Edit");
    await ui.type(text);
    return ui;
  }

  test("keeps a selection through a new comparison, an outage and a failed undo", async () => {
    const revision = await putAll("pick/", "abcdef", "old");
    await putAll("pick/", "abcdef", "new");
    const ui = await open(`#/keys?prefix=pick/&revision=${revision}&view=compare`);
    for (const name of "cdef") await ui.page.getByLabel(`Undo pick/${name}`).uncheck();
    await put("pick/g", "new");
    await ui.click("Compare again");
    await ui.shows("2 of 7 keys selected");

    await ui.page.context().setOffline(true);
    await ui.shows("not responding", ".banner");
    await put("pick/h", "new");
    await ui.page.context().setOffline(false);
    await ui.shows("2 of 8 keys selected");

    await ui.page.route(TXN, (route) => route.abort());
    await ui.click("Undo…");
    await ui.confirm("Undo");
    await ui.shows("The change may have been applied", "dialog");
    await ui.confirm("Close");
    await ui.page.unroute(TXN);
    await ui.shows("2 of 8 keys selected");
    expect(await ticked(ui)).toEqual(["pick/a", "pick/b"]);

    await ui.loseResponse(TXN);
    await ui.click("Undo…");
    await ui.confirm("Undo");
    await ui.shows("Returned 2 keys", ".notice");
    expect(await values("pick/")).toBe("old old new new new new new new");
  });

  test("does not select a difference that it has found by itself", async () => {
    const revision = await putAll("auto/", "a", "old");
    await putAll("auto/", "a", "new");
    const ui = await open(`#/keys?prefix=auto/&revision=${revision}&view=compare`);
    await ui.shows("1 of 1 key selected");
    await ui.page.context().setOffline(true);
    await ui.shows("not responding", ".banner");
    await put("auto/b", "new");
    await ui.page.context().setOffline(false);
    await ui.shows("1 of 2 keys selected");
  });

  test("selects only the undo's own changes for a review", async () => {
    await putAll("review/", "abc", "old");
    await putAll("review/", "ab", "new");
    const ui = await open("#/keys?prefix=review/");
    await ui.click("Undo from here", ".changes li:has-text('2 keys updated')");
    await ui.confirm("Undo");
    await putAll("review/", "bcd", "theirs");
    await ui.click("Review or revert");
    await ui.shows("1 of 4 keys selected");
    await ui.click("Undo…");
    await ui.confirm("Undo");
    expect(await values("review/")).toBe("new theirs theirs theirs");
  });

  test("shows that a preview is loading, and does not open it after a cancel", async () => {
    await put("late/a", "v");
    const ui = await open("#/keys?prefix=late/");
    const slow = await ui.delayResponse(/\/v1\/batch\/get\?revision=/);
    await ui.button("Undo from here").dblclick();
    await ui.shows("Loading the preview", "dialog");
    await slow.arrived;
    await ui.confirm("Cancel");
    slow.release();
    await put("late/b", "v");
    await ui.shows("2 keys", ".pane-head");
    expect(await ui.page.locator("dialog").count()).toBe(0);
  });

  test("does not call an outdated value in a preview current", async () => {
    const revision = await putAll("stale/", "a", "first");
    await put("stale/a", "second");
    const ui = await open(`#/keys?prefix=stale/&revision=${revision}&view=compare`);
    await ui.shows("Current", ".comparison h3");
    await put("stale/a", "third");
    await ui.lacks("Current", ".comparison h3");
    await ui.shows("This key has changed since", ".differences");
  });

  test("keeps the TTL or lease that another client has added to an edited key", async () => {
    const lease = (await api("POST", "/v1/leases", { ttl: 600 })).id;
    await put("expiry/added", "old");
    const ui = await edit("expiry/added", "mine");
    await put("expiry/added", "theirs", { lease });
    await ui.shows("theirs", ".comparison");
    await capture(ui, "conflict");
    await ui.click("Keep my draft");
    await ui.save();
    expect(await read("expiry/added")).toMatchObject({ value: "mine", lease });
  });

  test("recreates an expired key only with an expiry that the user has chosen", async () => {
    const lease = (await api("POST", "/v1/leases", { ttl: 600 })).id;
    await put("expiry/ended", "old", { lease });
    const ui = await edit("expiry/ended", "mine");
    await api("DELETE", `/v1/leases/${String(lease)}`);
    await ui.click("Keep my draft");
    expect(await ui.button("Save").isDisabled()).toBe(true);
    await ui.page.getByLabel("Save without an expiry").check();
    await ui.save();
    expect(await read("expiry/ended")).not.toHaveProperty("ttl_ms");
  });

  test("does not restart a TTL with the save after Ctrl+S, and keeps the focus", async () => {
    await put("expiry/running", "old");
    const ui = await edit("expiry/running", "one");
    await ui.fill("TTL in seconds", "600");
    await ui.page.keyboard.press("ControlOrMeta+s");
    await ui.shows("Saved expiry/running");
    const { lease } = await read("expiry/running");
    await ui.type("two");
    await ui.save();
    expect(await read("expiry/running")).toMatchObject({ value: "two", lease });
    expect(await ui.page.locator(".pane:focus-within").count()).toBe(1);
  });

  test("recognizes its own save after the response was lost", async () => {
    await put("lost/old", "old");
    const ui = await edit("lost/old", "mine");
    await ui.loseResponse(TXN);
    await ui.button("Save").dblclick();
    await ui.shows("Saved lost/old", ".notice");

    await ui.go("#/keys?prefix=lost/");
    await ui.click("New key");
    await ui.fill("Key", "lost/new");
    await ui.fill("TTL in seconds", "600");
    await ui.loseResponse(TXN);
    await ui.click("Save");
    await ui.shows("Saved lost/new", ".notice");
    expect([(await read("lost/old")).version, (await read("lost/new")).version]).toEqual([2, 1]);
  });

  test("saves what was typed after a save that it could not confirm", async () => {
    await put("lost/twice", "old");
    const ui = await edit("lost/twice", "first");
    let canRead = false;
    await ui.page.route("**/v1/batch/get*", (route) =>
      canRead ? route.continue() : route.abort(),
    );
    await ui.loseResponse(TXN);
    await ui.click("Save");
    await ui.shows("may or may not", ".problem");
    await ui.type("second");
    const slow = await ui.delayResponse(TXN);
    await ui.click("Save");
    await slow.arrived;
    canRead = true;
    slow.release();
    await ui.shows("second", ".view");
    expect(await read("lost/twice")).toMatchObject({ value: "second", version: 3 });
  });

  test("drops an error when its cause has gone", async () => {
    await put("errors/used", "old");
    const ui = await open("#/keys?prefix=errors/");
    await ui.click("New key");
    await ui.fill("Key", "errors/used");
    await ui.click("Save");
    await ui.shows("already exists", ".problem");
    await ui.fill("Key", "errors/free");
    await ui.lacks("already exists", ".problem");
    await ui.fill("TTL in seconds", "99999999999");
    await ui.shows("The TTL must be", ".problem");
    await ui.fill("TTL in seconds", "");
    await ui.page.route(TXN, (route) => route.abort(), { times: 1 });
    await ui.click("Save");
    await ui.shows("did not respond", ".problem");
    await ui.lacks("did not respond", ".problem");
    await ui.save();
  });

  test("does not overwrite a user or role that was created or changed meanwhile", async () => {
    const theirs = [{ right: "read", prefix: "theirs/" }];
    const ui = await open("#/users");
    await ui.click("New role");
    await ui.fill("Name", "team");
    await api("PUT", "/v1/roles/team", { permissions: theirs });
    await ui.click("Create");
    await ui.shows("already in use", "dialog");
    await ui.confirm("Cancel");

    // The other client comes between the console's last read and its write.
    const interfere = async (route) => {
      await api("PUT", "/v1/users/bob", { roles: ["team"] });
      await route.continue();
    };
    await ui.page.route(/\/v1\/users\/bob/, interfere, { times: 1 });
    await ui.click("New user");
    await ui.fill("Name", "bob");
    await ui.click("Create");
    await ui.shows("already exists", "dialog");
    await ui.confirm("Cancel");
    expect((await api("GET", "/v1/users/bob")).roles).toEqual(["team"]);

    await ui.click("Edit", "[aria-label=Users] tr:has-text('bob')");
    await api("DELETE", "/v1/users/bob");
    await ui.click("Save");
    await ui.shows("The user bob was deleted meanwhile", "dialog");
    await ui.confirm("Cancel");

    await ui.click("Edit", "[aria-label=Roles] tr:has-text('team')");
    await api("PUT", "/v1/roles/team", { permissions: theirs, operator: true });
    await ui.click("Save");
    await ui.shows("The role team was changed meanwhile", "dialog");
    expect((await api("GET", "/v1/roles/team")).operator).toBe(true);
  });

  test("does not take its own unconfirmed change of a role for a conflict", async () => {
    const ui = await open("#/users");
    await ui.click("New role");
    await ui.fill("Name", "again");
    await ui.click("Add permission");
    await ui.fill("Prefix", "again/");
    await ui.loseResponse(/\/v1\/roles\/again/);
    await ui.click("Create");
    await ui.shows("may or may not", "dialog");
    await ui.confirm("Create");
    await ui.shows("Read prefix again/");
  });

  test("does not take another client's user or role for its own unconfirmed one", async () => {
    const ui = await open("#/users");
    const createAfterOtherClient = async (path: string, body: object) => {
      await ui.page.route(`**${path}?*`, (route) => route.abort(), { times: 1 });
      await ui.click("Create");
      await ui.shows("may or may not", "dialog");
      const theirs = await api("PUT", path, body);
      await ui.click("Create");
      await ui.shows("The last attempt may have created it", "dialog");
      expect(await api("GET", path)).toEqual(theirs);
      await ui.confirm("Cancel");
    };
    await ui.click("New user");
    await ui.fill("Name", "carl");
    await ui.page.locator("dialog").getByLabel("root").check();
    await createAfterOtherClient("/v1/users/carl", { password: "his own" });
    await ui.click("New role");
    await ui.fill("Name", "guests");
    await ui.page.getByLabel("Operator").check();
    await createAfterOtherClient("/v1/roles/guests", {});
  });

  test("refuses or questions names and permissions that are probably mistakes", async () => {
    const ui = await open("#/users");
    const submit = async (warning: string) => {
      await ui.button("Create").dblclick();
      await ui.shows(warning, "dialog .problem");
    };
    await ui.click("New user");
    await ui.fill("Name", "a:b");
    await submit("cannot sign in with a password");
    expect((await api("GET", "/v1/users/a:b")).code).toBe("USER_NOT_FOUND");
    await ui.confirm("Create anyway");

    await ui.click("New role");
    await ui.fill("Name", "root");
    await submit("The role root is built in");
    await ui.fill("Name", "odd");
    await ui.click("Add permission");
    await submit("grants access to all keys");
    await ui.fill("Prefix", "app/*");
    await submit("not a wildcard");
    await capture(ui, "role-warning");
    await ui.page.getByLabel("Scope").selectOption("key");
    await ui.fill("Key", "c/");
    await submit("does not cover the keys below it");
    await ui.page.getByLabel("Scope").selectOption("start");
    await ui.fill("First key", "z");
    await ui.fill("End", "a");
    await submit("is empty");
    const { roles } = await api("GET", "/v1/roles");
    expect(roles.filter(({ name }) => name === "root" || name === "odd")).toEqual([]);
  });

  // This enables authentication, so it comes last.
  test("says that a password revokes tokens, and enables authentication without one", async () => {
    await api("PUT", "/v1/users/root", { password: "secret", roles: ["root"] });
    const newToken = async () => (await api("POST", "/v1/tokens", { user: "root" })).token;
    const headers = { authorization: `Bearer ${String(await newToken())}` };
    const ui = await open("#/users");
    await ui.click("Edit", "[aria-label=Users] tr:has(th:text-is('root'))");
    await ui.shows("revokes all tokens of root (1 token)", "dialog");
    await ui.fill("Password", "another");
    await newToken();
    await ui.click("Save");
    await ui.shows("has got a new token meanwhile", "dialog");
    await ui.confirm("Cancel");

    await ui.click("Enable…");
    await ui.shows("revokes all tokens of root", "dialog");
    await capture(ui, "enable");
    await ui.confirm("Enable");
    await ui.shows("Authentication was enabled", ".sign-in");
    for (const each of [headers, basic("root", "secret")]) {
      const { body } = await call(`${node().url}/v1/auth`, { headers: each });
      expect(body).toEqual({ enabled: true, user: "root" });
    }
  });
});
