/** The console takes back one change, as one revision. The tests share one node. */
import type { Route } from "playwright-core";
import { describe, expect, test } from "vitest";
import { browserPath } from "../../support/browser.ts";
import type { ConsolePage } from "./console-page.ts";
import { capture, sharedSite } from "./console-site.ts";

const TXN = /\/v1\/txn/;

/** A browser sends a request again by itself if its connection is cut. */
async function sendTwice(route: Route): Promise<void> {
  await route.fetch();
  await route.continue();
}

describe.skipIf(browserPath === null)("an undo in the console", () => {
  const { api, open } = sharedSite();
  const put = async (value: string, keys: readonly string[]) => {
    const success = keys.map((key) => ({ put: { key, value } }));
    return Number((await api("POST", "/v1/txn", { success })).revision);
  };
  const numbered = (prefix: string, length: number) =>
    Array.from({ length }, (_, at) => `${prefix}${1_000 + at}`);
  const stateOf = async (prefix: string) => {
    const { items } = await api("GET", `/v1/kv?prefix=${prefix}&limit=1000`);
    return Object.fromEntries(items.map(({ key, value }) => [key.slice(prefix.length), value]));
  };
  const currentRevision = async () => Number((await api("GET", "/v1/history")).revision);
  const listed = ({ page }: ConsolePage) => page.locator("dialog .undo-keys li").allTextContents();

  async function preview(hash: string, revision: number) {
    const ui = await open(hash);
    await ui.click("Undo from here", `.changes li:has(a:text-is("revision ${revision}"))`);
    await ui.shows("Take back", "dialog h2");
    return ui;
  }

  /** Writes a release over an earlier one, and opens the preview of its undo. */
  async function previewRelease(prefix: string, length: number) {
    await put("good", numbered(prefix, length));
    const release = await put("bad", numbered(prefix, length));
    return { release, ui: await preview(`#/keys?prefix=${prefix}`, release) };
  }

  const distinctValues = async (prefix: string) => [
    ...new Set(Object.values(await stateOf(prefix))),
  ];

  test("keeps a colleague's later writes in the same folder and in others", async () => {
    await put("good", ["team/web/a", "team/web/b", "team/web/c", "team/db/a"]);
    const release = await put("bad", ["team/web/a", "team/web/new"]);
    await put("theirs", ["team/web/b", "team/web/added", "team/db/a"]);
    await api("DELETE", "/v1/kv/team/web/c");
    const ui = await preview("#/keys?prefix=team/", release);
    await ui.confirm("Undo");
    expect(await stateOf("team/")).toEqual({
      "db/a": "theirs",
      "web/a": "good",
      "web/added": "theirs",
      "web/b": "theirs",
    });
  });

  test("keeps and names a key that has changed since, before all others", async () => {
    const keys = numbered("kept/", 10);
    await put("good", keys);
    const release = await put("bad", keys);
    await put("theirs", ["kept/1009"]);
    await put("good", ["kept/1000"]);
    const ui = await preview("#/keys?prefix=kept/", release);
    await ui.shows(/Keep 1 key that changed later.*earlier value of 8 keys/, "dialog .steps");
    expect((await listed(ui)).slice(0, 2)).toEqual([
      "kept/1009changed later, so it is kept",
      "kept/1001will be reverted",
    ]);
    await capture(ui, "only-change");
    await ui.confirm("Undo");
    await ui.shows(/Returned 8 keys.*kept\/1009changed later/, "dialog");
    expect(Object.values(await stateOf("kept/"))).toEqual([...Array(9).fill("good"), "theirs"]);
  });

  test("keeps a later value in the pane of a key, and after a delete", async () => {
    await put("good", ["single"]);
    const mistake = await put("bad", ["single"]);
    await put("theirs", ["single"]);
    const ui = await preview("#/keys?key=single", mistake);
    await ui.shows(/nothing to write.*singlechanged later/, "dialog");
    expect(await ui.button("Undo", "dialog").count()).toBe(0);
    await ui.confirm("Cancel");

    await ui.click("Delete…");
    await ui.fill("Type the key to confirm", "single");
    await ui.confirm("Delete");
    await put("again", ["single"]);
    await ui.click("Undo", ".notice");
    await ui.shows(/nothing to write.*singlechanged later/, "dialog");
  });

  test("lists later writes, deletes and new keys first if it would revert them", async () => {
    await put("good", [...numbered("wide/", 8), "wide/x", "wide/y"]);
    const release = await put("bad", numbered("wide/", 8));
    await put("theirs", ["wide/1007", "wide/x", "wide/z"]);
    await api("DELETE", "/v1/kv/wide/y");
    const ui = await preview("#/keys?prefix=wide/", release);
    await ui.previewEarlierState("wide/");
    await ui.shows("This also reverts the later changes of 4 keys", "dialog .warning");
    expect((await listed(ui)).slice(0, 5)).toEqual([
      "wide/1007will be revertedchanged later",
      "wide/xwill be revertedchanged later",
      "wide/ywill be restoredchanged later",
      "wide/zwill be deletedchanged later",
      "wide/1000will be reverted",
    ]);
    await capture(ui, "earlier-state");
    await ui.confirm("Undo");
    expect(Object.values(await stateOf("wide/"))).toEqual(Array(10).fill("good"));
  });

  test("writes 1,000 keys as one revision, without one that changes meanwhile", async () => {
    const { ui } = await previewRelease("large/", 1_001);
    const conflict = await put("theirs", ["large/2000"]);
    await ui.confirm("Undo");
    await ui.shows(/Returned 1,000 keys.*large\/2000changed meanwhile/, "dialog");
    expect(await currentRevision()).toBe(conflict + 1);
    expect(await distinctValues("large/")).toEqual(["good"]);
  });

  test.for([
    ["response", (ui: ConsolePage) => ui.loseResponse(TXN)],
    ["connection", (ui: ConsolePage) => ui.page.route(TXN, sendTwice, { times: 1 })],
    ["request", (ui: ConsolePage) => ui.page.route(TXN, (route) => route.abort(), { times: 1 })],
  ] as const)(
    "ends with one revision and the true result after a lost %s",
    async ([name, lose]) => {
      const { ui, release } = await previewRelease(`${name}/`, 200);
      await lose(ui);
      await ui.confirm("Undo");
      await ui.shows("Returned 200 keys", ".notice");
      expect(await ui.page.locator("dialog").count()).toBe(0);
      expect(await currentRevision()).toBe(release + 1);
      expect(await distinctValues(`${name}/`)).toEqual(["good"]);
      await ui.click("Review or revert");
      await ui.shows("200 of 200 keys selected");
    },
  );

  test.for([
    ["compacted", { status: 410, json: { code: "REVISION_COMPACTED", error: "it is compacted" } }],
    ["ended", { contentType: "text/event-stream", body: "retry: 1000\n\n" }],
  ] as const)("says that it may have been applied if the watch is %s", async ([name, response]) => {
    const { ui } = await previewRelease(`${name}/`, 2);
    await ui.loseResponse(TXN);
    await ui.page.route(/\/v1\/watch\?key=/, (route) => route.fulfill(response));
    await ui.confirm("Undo");
    await ui.shows(/not confirmed.*may have been applied/, "dialog");
    expect(await ui.page.locator("body").innerText()).not.toMatch(/Returned 0|nothing was/i);
    expect(await distinctValues(`${name}/`)).toEqual(["good"]);
  });

  test("explains the refusal of a node that takes only 128 changes", async () => {
    const { ui, release } = await previewRelease("older/", 129);
    const error = '"compare" in the body is invalid: it has 129 parts, but the maximum is 128';
    const json = { code: "INVALID_PARAM", error, outcome: "not_applied", retryable: false };
    await ui.page.route(TXN, (route) => route.fulfill({ status: 400, json }));
    await ui.confirm("Undo");
    await ui.shows("takes at most 128 changes at once, so nothing was changed", "dialog");
    expect(await currentRevision()).toBe(release);
  });
});
