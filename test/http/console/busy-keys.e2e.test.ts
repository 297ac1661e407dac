/** The views of keys beside heartbeats and a colleague's writes. The tests share one node. */
import { describe, expect, test } from "vitest";
import { browserPath } from "../../support/browser.ts";
import { until } from "../../support/until.ts";
import { keepWriting, rewrite } from "./busy-keys.ts";
import type { ConsolePage } from "./console-page.ts";
import { capture, sharedSite } from "./console-site.ts";

const OVERWRITE = "Overwrite the key, even if it changes again";

describe.skipIf(browserPath === null)("the console beside busy keys", () => {
  const { api, open } = sharedSite();
  const read = (key: string) => api("GET", `/v1/kv/${key}`);
  const put = (key: string, value: string, terms = {}) =>
    api("PUT", `/v1/kv/${key}`, { value, ...terms });
  const remove = (key: string) => api("DELETE", `/v1/kv/${key}`);
  const putAll = async (keys: readonly string[], value: string) => {
    const success = keys.map((key) => ({ put: { key, value } }));
    return Number((await api("POST", "/v1/txn", { success })).revision);
  };
  const numbered = (prefix: string, length: number) =>
    Array.from({ length }, (_, at) => `${prefix}${100 + at}`);
  const count = async (prefix: string) =>
    (await api("GET", `/v1/kv?prefix=${prefix}&count_only`)).count;
  const rows = async ({ page }: ConsolePage, list = "Changes") => {
    const texts = await page.locator(`.changes [aria-label="${list}"] li > span`).allInnerTexts();
    return texts.map((text) => text.trim());
  };

  /** Rewrites a key for as long as it has a value that begins with "beat". */
  async function beatUntilChanged(key: string) {
    let revision = (await put(key, "beat")).mod_revision;
    await keepWriting(async (beat) => {
      const compare = [{ key, mod_revision: revision }];
      const success = [{ put: { key, value: `beat ${beat}` } }];
      const result = await api("POST", "/v1/txn", { compare, success });
      if (result.succeeded) revision = result.revision;
    });
  }

  async function edit(key: string, text: string) {
    const ui = await open(`#/keys?key=${key}`);
    await ui.click("Edit");
    await ui.type(text);
    return ui;
  }

  test("keeps a selection through a reload, and selects nothing at its URL elsewhere", async () => {
    const keys = numbered("reload/", 7);
    const revision = await putAll(keys, "old");
    await putAll(keys, "new");
    const ui = await open(`#/keys?prefix=reload/&revision=${revision}&view=compare`);
    for (const key of keys.slice(2)) await ui.page.getByLabel(`Undo ${key}`).uncheck();
    await ui.shows("2 of 7 keys selected");
    for (const _ of ["first", "second"]) {
      await ui.page.reload();
      await ui.shows("2 of 7 keys selected");
    }
    const other = await open(ui.hash);
    await other.shows("0 of 7 keys selected");
  });

  test("never adds a colleague's change to an untouched selection", async () => {
    const revision = await putAll(["grow/a", "grow/b"], "old");
    await putAll(["grow/a", "grow/b"], "new");
    const ui = await open(`#/keys?prefix=grow/&revision=${revision}`);
    await ui.page.getByRole("link", { name: "Compare and undo" }).click();
    await ui.shows("2 of 2 keys selected");
    await put("grow/c", "theirs");
    await ui.click("Compare again");
    await ui.shows("2 of 3 keys selected");
    await putAll(["grow/b", "grow/d"], "theirs");
    await ui.page.reload();
    await ui.shows("1 of 4 keys selected");
    await ui.page.goBack();
    await ui.shows("2 keys at revision");
    await ui.page.goForward();
    await ui.shows("1 of 4 keys selected");
  });

  test("deletes a key that is rewritten all the time after a second confirmation", async () => {
    await beatUntilChanged("beat/deleted");
    const ui = await open("#/keys?key=beat/deleted");
    await ui.click("Delete…");
    await ui.fill("Type the key to confirm", "beat/deleted");
    await ui.requestsDuring(2, /./);
    await ui.click("Delete", "dialog");
    await ui.shows("Another client has changed this key", "dialog");
    await capture(ui, "busy-delete");
    expect(await count("beat/deleted")).toBe(1);
    await ui.confirm("Delete anyway");
    await ui.shows("Deleted beat/deleted", ".notice");
    expect(await count("beat/deleted")).toBe(0);
  });

  test("saves a key that is rewritten all the time if the user chooses to overwrite", async () => {
    await beatUntilChanged("beat/saved");
    const ui = await edit("beat/saved", "mine");
    await ui.shows("while you were editing", ".editor .banner");
    expect(await ui.button("Save").isDisabled()).toBe(true);
    await ui.page.getByLabel(OVERWRITE).check();
    await ui.requestsDuring(2, /./);
    await capture(ui, "busy-save");
    await ui.page.locator(".cm-content").press("ControlOrMeta+s");
    await ui.shows("Saved beat/saved", ".notice");
    expect((await read("beat/saved")).value).toBe("mine");

    // The choice ends with the save. It also applies to a draft that has not changed since.
    await put("beat/saved", "theirs");
    await ui.shows("theirs", ".comparison");
    expect(await ui.button("Save").isDisabled()).toBe(true);
    await ui.page.getByLabel(OVERWRITE).check();
    await ui.save();
    expect((await read("beat/saved")).value).toBe("mine");
  });

  test("keeps the TTL of an overwritten key, and saves nothing once that has ended", async () => {
    await put("beat/ttl", "old", { ttl: 600 });
    const ui = await edit("beat/ttl", "mine");
    await put("beat/ttl", "theirs", { ttl: 600 });
    await ui.page.getByLabel(OVERWRITE).check();
    await remove("beat/ttl");
    await ui.shows("has expired or was deleted", ".editor .banner");
    await ui.click("Save");
    await ui.page.locator(".editor .problem").waitFor();
    await capture(ui, "busy-expired");
    expect(await count("beat/ttl")).toBe(0);
    await put("beat/ttl", "again", { ttl: 600 });
    await ui.save();
    expect(await read("beat/ttl")).toMatchObject({ value: "mine", ttl_ms: expect.any(Number) });
  });

  test("continues with the other client's value after Use theirs", async () => {
    await put("conflict/theirs", "old");
    const ui = await edit("conflict/theirs", "mine");
    await put("conflict/theirs", "theirs", { ttl: 600 });
    const { lease } = await read("conflict/theirs");
    await ui.click("Use theirs");
    await ui.shows("theirs", ".cm-content");
    await ui.lacks("while you were editing", ".banner");
    await ui.type("theirs and mine");
    await ui.save();
    expect(await read("conflict/theirs")).toMatchObject({ value: "theirs and mine", lease });
  });

  test("says in a conflict that the other client has removed the TTL", async () => {
    await put("conflict/ttl", "old", { ttl: 600 });
    const ui = await edit("conflict/ttl", "mine");
    await put("conflict/ttl", "theirs");
    await ui.shows("Its TTL or lease is gone, so your draft will not expire", ".editor .banner");
  });

  test("does not save the folder that New key has filled in", async () => {
    await put("folder/a", "v");
    const ui = await open("#/keys?prefix=folder/");
    await ui.click("New key");
    await ui.type("value");
    await ui.click("Save");
    await ui.shows("Add the key's name after the folder", ".problem");
    expect(await count("folder/")).toBe(1);
  });

  test("keeps a mistake in Recent changes beside 60 heartbeats", async () => {
    const beats = numbered("fleet/beat/", 60);
    await putAll(beats, "start");
    await put("fleet/rate", "good");
    await put("fleet/rate", "bad");
    await rewrite(api, beats, 15);
    const ui = await open("#/keys?prefix=fleet/");
    await ui.shows(/rate\s+updated/, ".changes");
    const quiet = ["rate updated", "rate created", "beat/ 60 keys created"];
    expect(await rows(ui)).toEqual(quiet);
    expect((await rows(ui, "Repeated changes"))[0]).toBe("beat/100 updated 15 times");
    await capture(ui, "busy-changes");

    // The open page also folds the updates of a key that becomes busy.
    await rewrite(api, ["fleet/a-late", ...beats.slice(0, 3)], 51);
    await ui.shows(/a-late\s+updated 50 times/, ".changes");
    expect(await rows(ui)).toEqual(["a-late created", ...quiet]);
    await ui.click("Undo from here", ".changes li:has-text('rate'):has-text('updated')");
    await ui.confirm("Undo");
    expect((await read("fleet/rate")).value).toBe("good");
  });

  test("keeps mistakes in Recent changes beside keys that come and go", async () => {
    await putAll(["web/rate", "web/sessions/admin-1"], "good");
    await put("web/rate", "bad");
    const sessions = Array.from({ length: 25 }, () => `sessions/${crypto.randomUUID()}`);
    for (const session of sessions) {
      const keys = [`web/${session}`, "web/leader"];
      for (const key of [...keys, keys[0]]) await put(key, "v");
      for (const key of keys) await remove(key);
    }
    await remove("web/sessions/admin-1");
    const ui = await open("#/keys?prefix=web/");
    await ui.shows(/admin-1\s+deleted/, ".changes");
    // Nothing tells the first session from a key that was there before.
    const quiet = (await rows(ui)).filter((row) => !row.includes(sessions[0]));
    expect(quiet).toEqual(["sessions/admin-1 deleted", "rate updated", "2 keys created"]);
    expect(await rows(ui, "Repeated changes")).toEqual([
      "leader created and removed repeatedly (50 changes)",
      "sessions/ keys created and removed repeatedly (73 changes)",
    ]);
    await capture(ui, "come-and-go");
    await ui.click("Show each", ".changes li:has-text('leader')");
    await ui.shows(/leader\s+deleted/, "[aria-label='Repeated changes']");
  });

  test("also folds short-lived keys that expire together", async () => {
    await put("app/rate", "bad");
    for (let round = 0; round < 12; round++) {
      const keys = numbered(`app/sessions/${round}-`, round === 5 ? 25 : 4);
      await Promise.all(keys.map((key) => put(key, "v", { ttl: 0.3 })));
      await until("the sessions have expired", async () => (await count("app/sessions/")) === 0);
    }
    const ui = await open("#/keys?prefix=app/");
    await ui.shows("Undo from here", ".changes");
    expect(await rows(ui)).toEqual(["rate created"]);
  });

  test("deletes a registration whose owner rewrites it, but not its successor", async () => {
    const lease = (await api("POST", "/v3/lease/grant", { TTL: 600 })).ID;
    const key = `registry/${BigInt(lease).toString(16)}`;
    const register = (value: string) =>
      api("POST", "/v3/kv/put", { key: btoa(key), value: btoa(value), lease });
    await register("load 1");
    const ui = await open("#/leases");
    await ui.click("Delete oldest key…");
    await remove(key);
    await register("load 2");
    await ui.click("Delete", "dialog");
    await ui.shows("it was not deleted", "dialog");
    await ui.confirm("Cancel");
    await ui.shows("load 2", "tr");
    await ui.click("Delete oldest key…");
    await register("load 3");
    await ui.confirm("Delete");
    expect(await count("registry/")).toBe(0);
  });

  test("says when Recent changes is cut, and not before", async () => {
    const revisions: unknown[] = [];
    for (const key of numbered("cut/", 40)) revisions.push((await put(key, "v")).mod_revision);
    const ui = await open("#/keys?prefix=cut/");
    await ui.shows("Page 1 of 5", ".changes");
    expect(await ui.page.locator(".changes").innerText()).not.toContain("Older changes");
    await put("cut/last", "v");
    const note = `Older changes are left out. For changes up to revision ${Number(revisions[0])},`;
    await ui.shows(note, ".changes");
  });

  test("undoes a folder that was deleted key by key, and nothing else", async () => {
    const keys = [...numbered("shop/flags/a/", 30), ...numbered("shop/flags/b/", 30)];
    await putAll([...keys, "shop/flags/earlier", "shop/other"], "on");
    await remove("shop/flags/earlier");
    await put("shop/flags/kept", "on");
    for (const key of keys) {
      await remove(key);
      await put("shop/beat", key);
      if (key.endsWith("b/110")) await put("shop/other", "theirs");
    }
    await put("shop/flags/a/100", "theirs");
    const ui = await open("#/keys?prefix=shop/");
    await ui.shows(/flags\/\s+60 keys deleted one by one/, ".changes");
    await capture(ui, "key-by-key");
    await ui.click("Undo from here", ".changes li:has-text('one by one')");
    await ui.shows(/Take back the deletes.*Keep 1 key.*Create 59 keys again/, "dialog");
    await capture(ui, "key-by-key-preview");
    await ui.confirm("Undo");
    await ui.confirm("Close");
    expect(await count("shop/flags/")).toBe(61);
    const others = ["shop/flags/a/100", "shop/other", "shop/beat", "shop/flags/earlier"];
    const values = await Promise.all(others.map(async (key) => (await read(key)).value));
    expect(values).toEqual(["theirs", "theirs", keys.at(-1), undefined]);

    await ui.click("Show each");
    await ui.shows(/b\/129\s+deleted/, ".changes");
  });

  test("links a delete to the state before it", async () => {
    await putAll(["link/a", "link/b"], "last value");
    await api("DELETE", "/v1/kv?prefix=link/");
    const ui = await open("#/keys?prefix=link/");
    await ui.page.locator(".changes li:has-text('deleted') a", { hasText: "revision" }).click();
    await ui.page.getByRole("link", { name: "Compare and undo" }).click();
    await ui.shows("2 of 2 keys selected");

    for (const name of ["Deleted", "Compare"]) {
      await ui.go("#/keys?key=link/a&view=history");
      await ui.page.locator("tr:has-text('Deleted')").getByRole("link", { name }).click();
      await ui.shows("last value", ".value, .comparison");
    }
  });
});
