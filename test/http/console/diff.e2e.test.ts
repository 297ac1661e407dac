/** The console shows what each version has changed, and can keep values off the screen. */
import { describe, expect, test } from "vitest";
import { browserPath } from "../../support/browser.ts";
import { ConsolePage } from "./console-page.ts";
import { capture, start } from "./console-site.ts";

describe.skipIf(browserPath === null)("the console", () => {
  test("finds one changed field among ten versions of 600 lines, and undoes it", async () => {
    const { browser, url, api } = await start();
    const service = (at) => [`service${at}`, { port: 8000 + at, replicas: 2, timeout_ms: 3000 }];
    const services = Object.fromEntries(Array.from({ length: 120 }, (_, at) => service(at)));
    const versions = [];
    for (let version = 1; version <= 10; version++) {
      if (version === 7) services.service61.timeout_ms = 3;
      else services[`service${11 * version}`].replicas = 2 + version;
      versions.push(JSON.stringify({ services }, null, 2));
      await api("PUT", "/v1/kv/app/config.json", { value: versions.at(-1) });
    }
    expect(versions[0].split("\n").length).toBeGreaterThan(600);

    const ui = await ConsolePage.open(browser, `${url}/ui#/keys?key=app/config.json&view=history`);
    const row = ui.page.locator(".view tr", { hasText: /service61.*"timeout_ms": 3000/ });
    expect(await row.locator("th").textContent()).toBe("Version 7");
    await capture(ui, "history");
    await row.getByRole("button", { name: "Show diff" }).click();
    const changed = async (kind) => {
      await ui.page.locator(`dialog .${kind}`).first().waitFor();
      return (await ui.page.locator(`dialog .${kind}`).allTextContents()).map((t) => t.trim());
    };
    expect(await changed("removed")).toEqual(['"timeout_ms": 3000']);
    expect(await changed("added")).toEqual(['"timeout_ms": 3']);
    await capture(ui, "diff");
    await ui.confirm("Undo from here");
    await ui.shows("changed later, so it is kept", "dialog");
    await ui.previewEarlierState("app/config.json");
    // The preview shows that the three later changes are reverted too.
    expect(await changed("added")).toEqual([
      '"timeout_ms": 3000',
      ...Array(3).fill('"replicas": 2,'),
    ]);
    await capture(ui, "undo");
    await ui.page.setViewportSize({ width: 390, height: 844 });
    expect(await ui.page.evaluate("document.documentElement.scrollWidth")).toBe(390);
    await ui.confirm("Enable editing and undo");
    expect((await api("GET", "/v1/kv/app/config.json")).value).toBe(versions[5]);

    await ui.page.getByRole("link", { name: "History" }).click();
    await ui.shows(/Version 11.*and 2 more lines/, "tr");
    await ui.click("Next", ".view");
    await ui.shows(/^Version 1Created/, "tr");
    expect(ui.errors).toEqual([]);
  });

  test("explains versions that are compacted, binary, equal or too different", async () => {
    const { browser, url, api } = await start();
    const [half, markup] = [768 * 1024, "<img src=x>\u001b\n"];
    const values = ["1", "2", markup, markup, markup.replace("\n", "\r\n")];
    values.push(...["a\n", "b\n", "\xff\xfe", "\xfe\xff"].map((unit) => unit.repeat(half)));
    for (const value of values)
      await api("PUT", "/v1/kv/k", { value: btoa(value), encoding: "base64" });
    await api("POST", "/v1/admin/compact", { revision: 3 });
    const ui = await ConsolePage.open(browser, `${url}/ui#/keys?key=k&view=history`);
    await ui.shows(/Version 2The previous value is compacted/, "tr");
    await ui.shows(/Version 3.*<img src=x>␛/, "tr");
    await ui.shows(/Version 4The value is unchanged/, "tr");
    await ui.shows(/Version 5Only the line endings differ.*␍/, "tr");
    await ui.shows(/Version 9Binary values differ: 1,572,864 bytes/, "tr");
    await capture(ui, "unusual");
    for (const version of [7, 9]) {
      await ui.click("Show diff", `tr:has(a:text-is("Version ${version}"))`);
      await ui.shows("Limit reached", "dialog .note");
      await ui.confirm("Close");
    }
    expect([await ui.page.locator("img").count(), ui.errors]).toEqual([0, []]);
  });

  test("shows what differs between lines that look alike, and scrolls to it", async () => {
    const { browser, url, api } = await start();
    const ui = await ConsolePage.open(browser, `${url}/ui#/keys`);
    const long = "word ".repeat(4_000);
    const cases = [
      ["a b", "a\u00a0b\u200b", ["a b", "a\\u00a0b\\u200b"]],
      ["\ta", " a", ["\\ta", " a"]],
      ["a␍", "a\r", ["a␍", "a\\r"]],
      ["می\u200cرود 1", "می\u200cرود 2", ["می\u200cرود 1", "می\u200cرود 2"]],
      [`${long}${long}`, `${long}new${long}`, null],
    ];
    for (const [at, [before, after, lines]] of cases.entries()) {
      for (const value of [before, after]) await api("PUT", `/v1/kv/k${at}`, { value });
      await ui.go(`#/keys?key=k${at}&view=history`);
      await ui.shows(`k${at}`, ".pane");
      await ui.click("Show diff", 'tr:has(a:text-is("Version 2"))');
      await ui.page.locator("dialog .added").waitFor();
      const changed = ui.page.locator("pre:is(.removed, .added)");
      if (lines !== null) expect(await changed.allTextContents()).toEqual([lines, lines].flat());
      const mark = ui.page.locator("dialog .added b");
      const isOnTop = (element) => {
        const { x, y } = element.getClientRects()[0];
        return element.ownerDocument.elementFromPoint(x + 2, y + 2) === element;
      };
      await expect.poll(() => mark.evaluate(isOnTop)).toBe(true);
      await capture(ui, `alike-${at}`);
      await ui.confirm("Close");
    }
  });

  test("marks invisible characters in every preview", async () => {
    const { browser, url, api } = await start();
    const preview = "\\ufeffa\\u00a0b\\u200b می\u200cرود end";
    await api("PUT", "/v1/kv/app/k", { value: "\ufeffa\u00a0b\u200b\r\n\tمی\u200cرود\nend" });
    const ui = await ConsolePage.open(browser, `${url}/ui#/keys?prefix=app/`);
    expect(await ui.page.locator("td.preview").textContent()).toBe(preview);
    await api("DELETE", "/v1/kv/app/k");
    await ui.go("#/keys?key=app/k&view=history");
    await ui.shows("The last value", "tr");
    expect(await ui.page.locator("pre.start").allTextContents()).toEqual([preview, preview]);
    await capture(ui, "invisible-previews");
  });

  test("lists a key's changes once in its history, and undoes one from there", async () => {
    const { browser, url, api } = await start();
    for (const value of ["1", "2", "3"]) await api("PUT", "/v1/kv/k", { value });
    await api("POST", "/v1/admin/compact", { revision: 3 });
    const ui = await ConsolePage.open(browser, `${url}/ui#/keys?key=k`);
    await ui.shows("updated", ".changes");
    await ui.page.getByRole("link", { name: "History" }).click();
    await ui.shows("Version 3", "tr");
    expect(await ui.page.locator(".changes").count()).toBe(0);
    await ui.click("Show diff", 'tr:has(a:text-is("Version 3"))');
    await ui.confirm("Undo from here");
    await ui.confirm("Enable editing and undo");
    await expect.poll(async () => (await api("GET", "/v1/kv/k")).value).toBe("2");
  });

  test("continues a key's history past deletes, also if the key is gone", async () => {
    const { browser, url, api } = await start();
    const put = (value, rest = {}) => api("PUT", "/v1/kv/app/db", { value, ...rest });
    for (let round = 1; round <= 4; round++) {
      for (const pool of [200, 2]) await put(`round = ${round}\npool = ${pool}\n`);
      await api("DELETE", "/v1/kv?prefix=app/");
      // The search for a delete must cross several of its spans.
      for (let at = 0; round === 3 && at < 250; at++) await api("PUT", "/v1/kv/x", { value: "" });
    }
    const ui = await ConsolePage.open(browser, `${url}/ui#/keys?key=app/db`);
    await ui.page.getByRole("link", { name: "History" }).click();
    const rows = () => ui.page.locator(".view tbody th").allTextContents();
    const life = ["Deleted", "Version 2", "Version 1"];
    await expect.poll(rows).toEqual([...life, ...life, ...life, "Deleted"]);
    await capture(ui, "deleted");
    await ui.click("Next", ".view");
    await expect.poll(rows).toEqual(life.slice(1));
    await ui.click("Previous", ".view");

    const { mod_revision: revision } = await put("brief", { ttl: 0.1 });
    await expect.poll(async () => (await rows()).slice(0, 2)).toEqual(["Expired", "Version 1"]);
    await ui.click("Show diff", 'tr:has(a:text-is("Deleted")):has-text("round = 4")');
    await ui.shows("pool = 2", "dialog .removed");
    await capture(ui, "deleted-diff");
    await ui.confirm("Undo from here");
    await ui.confirm("Enable editing and undo");
    await ui.shows("round = 4", ".value");
    await ui.page.getByRole("link", { name: "History" }).click();
    await ui.shows(/^Version 1Createdround = 4 pool = 2 /, "tbody tr:first-child");
    await ui.shows(/^Version 2.*pool = 200/, "tr");

    await api("POST", "/v1/admin/compact", { revision });
    await ui.page.reload();
    await expect.poll(rows).toEqual(["Version 1", "Expired", "Version 1"]);
    await ui.go("#/keys?key=never&view=history");
    await ui.shows("The history has no version of it");
    expect(ui.errors).toEqual([]);
  });

  test("hides values in every list, also after a reload and at another address", async () => {
    const { browser, url, api } = await start();
    for (const value of ["s3cret-1", "s3cret-2"]) await api("PUT", "/v1/kv/db/password", { value });
    const ui = await ConsolePage.open(browser, `${url}/ui#/keys?prefix=db/`);
    const expectHidden = async (selector) => {
      await ui.page.locator(selector).first().waitFor();
      expect(await ui.page.content()).not.toMatch(/s3cret|<details[^>]* open/);
    };
    await ui.shows("s3cret-2", ".listing");
    await ui.page.getByLabel("Hide values").check();
    await expectHidden(".listing td");
    await ui.page.reload();
    await expectHidden(".listing td");
    await expectHidden(".changes li");
    await capture(ui, "hidden");
    await ui.button("Undo from here").first().click();
    await expectHidden("dialog summary");
    await ui.page.locator("dialog summary").click();
    await ui.shows("s3cret-1", "dialog .added");
    await ui.confirm("Cancel");
    await ui.go("#/keys?prefix=db/&revision=2&view=compare");
    await expectHidden(".differences summary");
    await ui.go("#/keys?key=db/password");
    await expectHidden(".view");
    await ui.page.getByRole("link", { name: "Text" }).click();
    await ui.shows("s3cret-2", ".view");
    await ui.page.getByLabel("Hide values").uncheck();
    await ui.page.getByLabel("Hide values").check();
    await expectHidden(".view .empty");
    await ui.page.getByRole("link", { name: "History" }).click();
    await expectHidden(".view td");

    const other = JSON.stringify(url.replace("127.0.0.1", "localhost"));
    const link = `import("/ui/hidden-values.js").then((module) => module.sameViewAt(${other}))`;
    await ui.page.goto(await ui.page.evaluate(link));
    await expectHidden(".view td");
    await ui.page.getByLabel("Hide values").uncheck();
    await ui.page.reload();
    await ui.shows("s3cret-2", ".view");
  });
});
