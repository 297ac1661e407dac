/** A write that is confirmed again has no second effect. The tests share one node. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Route } from "playwright-core";
import { describe, expect, test } from "vitest";
import { browserPath } from "../../support/browser.ts";
import { eventually } from "../../support/until.ts";
import type { ConsolePage } from "./console-page.ts";
import { capture, sharedSite } from "./console-site.ts";

const TXN = /\/v1\/txn/;
const PREFIX_DELETE = /\/v1\/kv\?key_encoding=base64&prefix=[^&]*$/;
const OVERWRITE = "Overwrite the key, even if it changes again";

describe.skipIf(browserPath === null)("the console after a lost response", () => {
  const { api, open } = sharedSite();
  const read = (key: string) => api("GET", `/v1/kv/${key}`);
  const put = (key: string, value: string, terms = {}) =>
    api("PUT", `/v1/kv/${key}`, { value, ...terms });
  const namesIn = async (prefix: string) => {
    const { items } = await api("GET", `/v1/kv?prefix=${prefix}`);
    return items.map(({ key }) => key.slice(prefix.length)).join("");
  };

  async function submitUnconfirmed(ui: ConsolePage, action: string, within = "dialog") {
    await ui.click(action, within);
    await ui.shows(/may or may not|was not confirmed/, within);
  }

  /** The console repeats some writes only for a limited time, which a busy machine can exceed. */
  const stopClock = ({ page }: ConsolePage) => page.clock.setFixedTime(Date.now());

  async function askToDeleteAll(prefix: string) {
    for (const name of "abc") await put(prefix + name, "v");
    const ui = await open(`#/keys?prefix=${prefix}`);
    await ui.click("Delete all…");
    await ui.fill("Type the prefix to confirm", prefix);
    await stopClock(ui);
    return ui;
  }

  test("reports the first delete of a prefix, and keeps a colleague's new key", async () => {
    const ui = await askToDeleteAll("all/");
    await ui.loseResponse(PREFIX_DELETE);
    await submitUnconfirmed(ui, "Delete");
    await put("all/x", "theirs");
    await ui.confirm("Delete");
    await ui.shows("Deleted 3 keys", ".notice");
    expect(await namesIn("all/")).toBe("x");
    await ui.click("Undo", ".notice");
    await ui.confirm("Undo");
    expect(await namesIn("all/")).toBe("abcx");
  });

  test("does not claim that nothing was deleted if the prefix has grown since", async () => {
    const ui = await askToDeleteAll("grown/");
    await ui.loseResponse(PREFIX_DELETE);
    await submitUnconfirmed(ui, "Delete");
    for (const name of "wxyz") await put(`grown/${name}`, "theirs");
    await ui.click("Delete", "dialog");
    await ui.shows("Keys were added meanwhile", "dialog");
    expect(await ui.page.locator("dialog").innerText()).not.toContain("Nothing was deleted");
    await ui.confirm("Delete");
    await ui.shows("Deleted 3 keys", ".notice");
    expect(await namesIn("grown/")).toBe("wxyz");
  });

  test("does not repeat a delete that the cluster may have forgotten", async () => {
    const ui = await askToDeleteAll("late/");
    await ui.loseResponse(PREFIX_DELETE);
    await submitUnconfirmed(ui, "Delete");
    await ui.page.clock.setFixedTime(Date.now() + 600_000);
    await ui.click("Delete", "dialog");
    await ui.shows("can no longer be repeated safely", "dialog");
    expect(ui.requests.filter((url) => PREFIX_DELETE.test(url))).toHaveLength(1);
  });

  test("writes without an idempotency key if the cluster cannot store one", async () => {
    const ui = await askToDeleteAll("full/");
    const details = { idempotency_cache_full: true };
    const json = { code: "OVERLOADED", error: "it is full", outcome: "not_applied", details };
    await ui.page.route(PREFIX_DELETE, async (route) => {
      if ("idempotency-key" in route.request().headers())
        await route.fulfill({ status: 503, json });
      else await route.fetch().then(() => route.abort());
    });
    await submitUnconfirmed(ui, "Delete");
    expect(await namesIn("full/")).toBe("");
    await ui.click("Delete", "dialog");
    await ui.shows("can no longer be repeated safely", "dialog");
  });

  test("reports the delete of a key with its undo, and keeps the key's successor", async () => {
    await put("one", "old");
    const ui = await open("#/keys?key=one");
    await ui.click("Delete…");
    await ui.fill("Type the key to confirm", "one");
    await ui.loseResponse(TXN);
    await submitUnconfirmed(ui, "Delete");
    await put("one", "theirs");
    await ui.confirm("Delete");
    await ui.shows(/Deleted one\s*Undo/, ".notice");
    expect((await read("one")).value).toBe("theirs");
  });

  test("does not deny a delete that the cluster has forgotten", async () => {
    await put("forgotten", "old");
    const ui = await open("#/keys?key=forgotten");
    await ui.click("Delete…");
    await ui.fill("Type the key to confirm", "forgotten");
    // Without its idempotency key, the first attempt leaves no result to repeat.
    const forgetAndLose = async (route: Route) => {
      const { "idempotency-key": _, ...headers } = route.request().headers();
      await route.fetch({ headers });
      await route.abort();
    };
    await ui.page.route(TXN, forgetAndLose, { times: 1 });
    await submitUnconfirmed(ui, "Delete");
    await put("forgotten", "theirs");
    await ui.click("Delete", "dialog");
    await ui.button("Delete anyway", "dialog").waitFor();
    await ui.shows("Another client", "dialog");
    const text = await ui.page.locator("dialog").innerText();
    expect(text).not.toContain("was not deleted");
    expect(text).toContain("created this key again");
  });

  test("reports the keys of a lease that it has revoked", async () => {
    const lease = Number((await api("POST", "/v1/leases", { ttl: 600 })).id);
    for (const name of "ab") await put(`leased/${name}`, "v", { lease });
    const ui = await open(`#/leases?lease=${lease}`);
    await ui.shows("leased/a");
    await ui.click("Revoke…");
    await ui.page.route(`**/v1/leases/${lease}`, loseFirst("DELETE"));
    await submitUnconfirmed(ui, "Revoke");
    await ui.confirm("Revoke");
    await ui.shows("deleted 2 keys", ".notice");
  });

  test.for(["guarded", "overwriting"])(
    "reports the %s save that a colleague has replaced, and does not write it again",
    async (key) => {
      await put(key, "old");
      const ui = await open(`#/keys?key=${key}`);
      await ui.click("Edit");
      await ui.type("mine");
      if (key === "overwriting") {
        await put(key, "other");
        await ui.page.getByLabel(OVERWRITE).check();
      }
      const replaceAndLose = async (route: Route) => {
        await route.fetch();
        await put(key, "theirs");
        await route.abort();
      };
      await stopClock(ui);
      await ui.page.route(TXN, replaceAndLose, { times: 1 });
      await submitUnconfirmed(ui, "Save", ".editor");
      await ui.shows("Save again to find out", ".editor .banner");
      await capture(ui, `unconfirmed-${key}`);
      await ui.save();
      await ui.shows(`Saved ${key}`, ".notice");
      expect((await read(key)).value).toBe("theirs");
    },
  );

  const tokensFor = async (purpose: string) => {
    const { tokens } = await api("GET", "/v1/tokens");
    return tokens.filter((token) => token.purpose === purpose).map(({ id }) => id);
  };

  async function askForToken(purpose: string) {
    await api("PUT", "/v1/users/ann", {});
    const ui = await open("#/users");
    await ui.click("New token");
    await ui.fill("Purpose", purpose);
    return ui;
  }

  test("leaves one new token after a retry, and keeps those of others", async () => {
    const ui = await askForToken("retried");
    const create = async (terms = {}) =>
      (await api("POST", "/v1/tokens", { user: "ann", purpose: "retried", ...terms })).id;
    const others = [await create()];
    await ui.page.route("**/v1/tokens", loseFirst("POST"));
    await submitUnconfirmed(ui, "Create");
    const [unseen] = (await tokensFor("retried")).filter((id) => !others.includes(id));
    others.push(await create({ ttl: 3_600 }));
    await ui.confirm("Create");
    await ui.shows("Token created", "dialog");
    const left = await tokensFor("retried");
    expect(left).toHaveLength(3);
    expect(left).toEqual(expect.arrayContaining(others));
    expect(left).not.toContain(unseen);
  });

  test("revokes no token if it cannot tell its own from a colleague's", async () => {
    const ui = await askForToken("twins");
    await ui.page.route("**/v1/tokens", loseFirst("POST"));
    await submitUnconfirmed(ui, "Create");
    await api("POST", "/v1/tokens", { user: "ann", purpose: "twins" });
    await ui.confirm("Cancel");
    await ui.shows("may have created one of the tokens", ".notice");
    expect(await tokensFor("twins")).toHaveLength(2);
  });

  test("does not revoke a token that was created elsewhere after its attempt failed", async () => {
    const ui = await askForToken("elsewhere");
    await ui.page.route("**/v1/tokens", (route) =>
      route.request().method() === "POST" ? route.abort() : route.fallback(),
    );
    await submitUnconfirmed(ui, "Create");
    // The console knows the age of a token only to within two seconds.
    await sleep(3_000);
    const { id } = await api("POST", "/v1/tokens", { user: "ann", purpose: "elsewhere" });
    await ui.confirm("Cancel");
    await ui.shows("token", ".notice");
    expect(await tokensFor("elsewhere")).toEqual([id]);
    await ui.shows(`may have created the token ${String(id)}`, ".notice");
  });

  test("leaves no token if the dialog is cancelled after a lost response", async () => {
    const ui = await askForToken("lost");
    await ui.page.route("**/v1/tokens", loseFirst("POST"));
    await submitUnconfirmed(ui, "Create");
    await ui.confirm("Cancel");
    await ui.shows("Revoked the token", ".notice");
    expect(await tokensFor("lost")).toEqual([]);
  });

  test("leaves no token if the dialog is cancelled before the response", async () => {
    const ui = await askForToken("slow");
    const released = Promise.withResolvers<void>();
    await ui.page.route("**/v1/tokens", async (route) => {
      const response = await route.fetch();
      if (route.request().method() === "POST") await released.promise;
      await route.fulfill({ response });
    });
    await ui.click("Create", "dialog");
    await eventually(async () => expect(await tokensFor("slow")).toHaveLength(1));
    await ui.confirm("Cancel");
    released.resolve();
    await ui.shows("Revoked the token", ".notice");
    expect(await tokensFor("slow")).toEqual([]);
    expect(await ui.page.locator("dialog").count()).toBe(0);
  });

  test("ignores Enter in a dialog that has no action", async () => {
    const ui = await askForToken("enter");
    await ui.confirm("Create");
    await ui.page.getByLabel("Token", { exact: true }).press("Enter");
    await ui.requestsDuring(1, /./);
    await ui.shows("Token created", "dialog");
    expect(await ui.page.locator("dialog .problem").count()).toBe(0);
  });

  test("reports a token as revoked if the first attempt has revoked it", async () => {
    await api("PUT", "/v1/users/ann", {});
    await api("POST", "/v1/tokens", { user: "ann", purpose: "doomed" });
    const ui = await open("#/users");
    await ui.click("Revoke…", "tr:has-text('doomed')");
    await ui.loseResponse("**/v1/tokens/*");
    await submitUnconfirmed(ui, "Revoke");
    await ui.confirm("Revoke");
    await ui.shows("Revoked the token", ".notice");
  });

  // This enables authentication, so it comes last.
  test("warns before it revokes the token of its own session", async () => {
    await api("PUT", "/v1/users/root", { password: "secret", roles: ["root"] });
    const { token } = await api("POST", "/v1/tokens", { user: "root", purpose: "pasted" });
    const ui = await open("#/users");
    await api("PUT", "/v1/auth", { enabled: true });
    const revoke = async (row: string, warning: string) => {
      await ui.page.getByRole("switch").check();
      await ui.click("Revoke…", `tr:has-text('${row}')`);
      await ui.click("Revoke", "dialog");
      await ui.shows(warning, "dialog .warning");
      await ui.confirm("Revoke anyway");
      await ui.shows("Your session has ended", ".sign-in");
    };
    await ui.page.getByText("Use a token instead").click();
    await ui.fill("Token", String(token));
    await ui.click("Sign in");
    await revoke("pasted", "If it is this one, you will be signed out");
    await ui.signIn("root", "secret");
    await revoke("this session", "This is the token of your session");
  });
});

/** Returns a handler that drops the response to the first request with this method. */
function loseFirst(method: string): (route: Route) => Promise<void> {
  let isLost = false;
  return async (route) => {
    if (isLost || route.request().method() !== method) return route.continue();
    isLost = true;
    await route.fetch();
    return route.abort();
  };
}
