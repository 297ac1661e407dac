/** The console's editor protects a configuration from a value that its application cannot read. */
import { describe, expect, test } from "vitest";
import { browserPath } from "../../support/browser.ts";
import { ConsolePage } from "./console-page.ts";
import { capture, start } from "./console-site.ts";

async function open() {
  const { browser, url, api } = await start();
  const ui = await ConsolePage.open(browser, `${url}/ui#/keys`);
  await ui.page.getByRole("switch").click();
  /** A value of null starts a new key. */
  const edit = async (key, value) => {
    if (value !== null) await api("PUT", `/v1/kv/${key}`, { value });
    await ui.go(value === null ? "#/keys" : `#/keys?key=${key}`);
    await ui.click(value === null ? "New key" : "Edit");
    if (value === null) await ui.fill("Key", key);
    await ui.page.locator(".cm-content").waitFor();
  };
  const load = (content, name = "upload.txt") => {
    const file = { name, mimeType: "text/plain", buffer: Buffer.from(content) };
    return ui.page.locator("input[type=file]").setInputFiles(file);
  };
  const writes = () => ui.requests.filter((each) => each.endsWith("/v1/txn")).length;
  return { ui, api, edit, load, writes, read: (key) => api("GET", `/v1/kv/${key}`) };
}

const BAD_JSON = ['{\n"a": 1,\n}\n', "Invalid JSON in line 3: remove the comma before }"];
const BAD_YAML = ["a:\n  b: 1\n c: 2\n", "Invalid YAML in line 3"];

describe.skipIf(browserPath === null)("the editor", () => {
  test("saves an invalid value only after a confirmation, however it was entered", async () => {
    const { ui, edit, load, writes, read } = await open();
    for (const [way, enter] of Object.entries({ typed: (text) => ui.type(text), loaded: load })) {
      for (const [name, present, [text, message]] of [
        ["new.json", null, BAD_JSON],
        ["upper.JSON", "{}", BAD_JSON],
        ["empty.json", "", BAD_JSON],
        ["blank.json", " \n", BAD_JSON],
        ["object", '\ufeff{"a":1}', BAD_JSON],
        ["new.yml", null, BAD_YAML],
        ["mapping", "# settings\na: 1\n", BAD_YAML],
        ["emptied.yaml", "a: 1\n", ["\n", "expected a mapping or a list"]],
        ["long", "[]", [`[\n"${"x".repeat(100_000)}",\nnope]`, "Invalid JSON in line 3"]],
      ]) {
        const [key, before] = [[way, name].join("/"), writes()];
        await edit(key, present);
        await enter(text);
        await ui.shows(message, ".problem");
        if (key.includes(".")) await ui.click("Text");
        await ui.page.locator(".cm-content").focus();
        await ui.page.keyboard.press("ControlOrMeta+s");
        await ui.shows(message, ".problem");
        await ui.button("Save").click({ force: true });
        await ui.click("Save anyway…");
        expect(writes(), key).toBe(before);
        await ui.confirm("Save anyway");
        await ui.page.locator(".editor").waitFor({ state: "detached" });
        expect((await read(key)).value, key).toBe(text);
      }
    }
    // Chromium tries to keep the color of replaced text as an inline style.
    expect(ui.errors.filter((error) => !error.includes("inline style"))).toEqual([]);
  });

  test("checks files as people save them, and leaves other text alone", async () => {
    const { ui, edit, load, read } = await open();
    await edit("config.json", "{}");
    await load(Buffer.from("\ufeff{}", "utf16le"));
    await ui.shows("Invalid JSON: the value is not UTF-8 text", ".problem");
    await load("");
    await ui.shows("Invalid JSON in line 1", ".problem");
    await load("{\r\n// pool\r\n}");
    await ui.shows("Invalid JSON in line 2: remove the comment", ".problem");
    await load("\ufeff{\r\n}\r\n");
    await ui.save();
    expect((await read("config.json")).value).toBe("\ufeff{\r\n}\r\n");
    for (const [at, value] of ["8080", "Note: closed", "[main]\na=1\n", "a: b: c\nd\n"].entries()) {
      await edit(`text${at}`, value);
      await ui.type("{ a: b: c");
      await ui.save();
    }
    await edit("motd", "Note: closed\n");
    await ui.type("Note: closed\nBack on Monday\n");
    await ui.click("Text");
    await ui.save();
    await edit("plain", "text");
    await ui.click("JSON");
    await load(BAD_JSON[0]);
    await ui.shows(BAD_JSON[1], ".problem");
    await load(BAD_YAML[0], "values.yaml");
    await ui.shows(BAD_YAML[1], ".problem");
  });

  test("only warns while the stored value fails the check too", async () => {
    const { ui, edit, read } = await open();
    for (const [key, value] of [
      ["comments.json", '// pool\n{"size": 1}'],
      ["template.yaml", "{{- if .on }}\nsize: 1\n{{- end }}\n"],
    ]) {
      await edit(key, value);
      await ui.type(value.replace("1", "2"));
      await ui.shows(/Invalid .* in line \d.* may be others.* you can save/, ".warning");
      await capture(ui, "warning");
      await ui.save();
      expect((await read(key)).value).toBe(value.replace("1", "2"));
    }
    await edit("repaired.json", "{");
    await ui.type("{}");
    await ui.page.keyboard.press("ControlOrMeta+s");
    await ui.shows("Saved repaired.json");
    await ui.page.keyboard.type(",");
    await ui.button("Save anyway…").waitFor();
  });

  test("stores what is typed, through its search, Enter and Indent", async () => {
    const { ui, edit, read } = await open();
    const { keyboard } = ui.page;
    const field = (name) => ui.page.locator(`input[name=${name}]`);
    const replaceAll = async (from, to, isRegexp = false) => {
      await ui.click("Find");
      await field("re").setChecked(isRegexp);
      await field("search").pressSequentially(from);
      await field("replace").pressSequentially(to);
      await ui.click("replace all");
    };
    const press = async (...keys) => {
      for (const key of keys) await keyboard.press(key);
    };
    const replaceTwoLines = async () => {
      await press("Shift+ArrowDown", "Shift+End", "ControlOrMeta+f");
      await field("replace").pressSequentially("Z");
      await ui.click("replace all");
    };
    const cutAndPaste = () => press("ControlOrMeta+a", "ControlOrMeta+x", "ControlOrMeta+v", "z");
    const cases = [
      ["a\nb\nx\na\nb\nab\n", replaceTwoLines, "Z\nx\nZ\nab\n"],
      ["a\r\nb\nc\r\nd\n", cutAndPaste, "a\r\nb\nc\r\nd\nz"],
      ["{}", () => press("ArrowRight", "Enter"), "{\n  \n}"],
      ["/d\r\nb\n/d\r\n", () => replaceAll("/d", "C:\\temp"), "C:\\temp\r\nb\nC:\\temp\r\n"],
      ["2 m²", () => replaceAll("2", "3"), "3 m²"],
      ["a,b\r\n", () => replaceAll("(a),", "$1\\n", true), "a\r\nb\r\n"],
      ["\ufeff\ta", () => keyboard.press("Enter"), "\n\ufeff\ta"],
      ['\ufeff{\r\n"a":1\n}\n\n', () => ui.click("Indent"), '\ufeff{\r\n  "a": 1\n}\n\n'],
    ];
    for (const [at, [value, act, saved]] of cases.entries()) {
      await edit(`key${at}`, value);
      await act();
      await ui.save();
      expect((await read(`key${at}`)).value).toBe(saved);
    }
    expect(ui.errors).toEqual([]);
  });

  test("does not mark the spaces of ordinary text", async () => {
    const { ui, edit } = await open();
    const text = "1\u3000東京 prix\u00a0: 5\u202f€";
    await edit("key", text);
    expect(await ui.page.locator(".cm-line").textContent()).toBe(text);
  });

  test("saves with Ctrl+S in any keyboard layout", async () => {
    const { ui, edit } = await open();
    await edit("key", "one");
    await ui.type("two");
    const saves = (keys) =>
      ui.page.locator(".cm-content").evaluate((content, init) => {
        const options = { bubbles: true, composed: true, cancelable: true, ctrlKey: true };
        return !content.dispatchEvent(new KeyboardEvent("keydown", { ...options, ...init }));
      }, keys);
    expect(await saves({ key: "ś", code: "KeyS", altKey: true })).toBe(false);
    expect(await saves({ key: "o", code: "KeyS" })).toBe(false);
    expect(await saves({ key: "ы", code: "KeyS" })).toBe(true);
    await ui.shows("Saved key");
  });

  test("searches the whole value, and keeps its cursor after Ctrl+S", async () => {
    const { ui, api, edit, read } = await open();
    const { keyboard } = ui.page;
    const lines = Array.from({ length: 600 }, (_, at) => `setting${at}: ${at}\n`).join("");
    await edit("app.yaml", null);
    await ui.type(lines);
    await keyboard.press("ControlOrMeta+f");
    await keyboard.type(": 345");
    await keyboard.press("Enter");
    await ui.shows("setting345", ".cm-line:has(.cm-searchMatch-selected)");
    await capture(ui, "search");
    await keyboard.press("Escape");
    await keyboard.press("End");
    const saved = () => ui.page.locator(".editor .main[aria-disabled=false]").waitFor();
    for (const [version, number] of [
      [1, "3450"],
      [2, "34500"],
    ]) {
      await keyboard.type("0");
      await keyboard.press("ControlOrMeta+s");
      await saved();
      const value = lines.replace(": 345", `: ${number}`);
      expect(await read("app.yaml")).toMatchObject({ version, value });
      expect(await ui.page.locator(".editor .banner").count()).toBe(0);
    }
    expect(ui.hash).toBe("#/keys?key=app.yaml");
    await keyboard.press("ControlOrMeta+s");
    await saved();
    expect((await read("app.yaml")).version).toBe(2);
    await keyboard.type(":");
    await keyboard.press("ControlOrMeta+s");
    await ui.shows("Invalid YAML in line 346", ".problem");
    await capture(ui, "invalid");
    await keyboard.press("Backspace");

    await api("PUT", "/v1/kv/app.yaml", { value: "theirs: 1\n" });
    await ui.click("Keep my draft");
    await keyboard.press("ControlOrMeta+s");
    await saved();
    expect((await read("app.yaml")).value).toContain(": 34500\n");

    // A new TTL is saved even if nothing else has changed, but only once.
    await ui.fill("TTL in seconds", "600");
    await keyboard.press("ControlOrMeta+s");
    await ui.save();
    expect((await read("app.yaml")).version).toBe(5);
    expect(ui.errors).toEqual([]);
  });

  test("protects the JSON that Ctrl+S has just saved", async () => {
    const { ui, edit } = await open();
    await edit("limits", null);
    await ui.type('{"a":1}');
    await ui.page.keyboard.press("ControlOrMeta+s");
    await ui.shows("Saved limits");
    await ui.page.keyboard.type(",");
    await ui.shows("remove the comma at the end", ".problem");
  });

  test("keeps what is typed during a save, without a conflict", async () => {
    const { ui, edit, read } = await open();
    await edit("key", "one");
    await ui.type("two");
    const typeMeanwhile = async (route) => {
      await ui.type("three");
      await route.continue();
    };
    await ui.page.route("**/v1/txn", typeMeanwhile, { times: 1 });
    await ui.click("Save");
    await ui.shows("Saved key");
    await ui.save();
    expect(await read("key")).toMatchObject({ version: 3, value: "three" });
  });
});
