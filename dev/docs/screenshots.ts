/**
 * Takes the screenshots in `docs/images` from a real cluster under a small load. With a folder as
 * its argument, it writes every view there instead: wide and narrow, light and dark. A second
 * argument is a regular expression that selects among these files.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Page } from "playwright-core";
import { browserPath, launchBrowser } from "../../test/support/browser.ts";
import { call } from "../../test/support/client.ts";
import { Cluster } from "../../test/support/cluster.ts";
import { bundle } from "../build/bundle.ts";
import { fill, POD_KEY, work } from "./sample-cluster.ts";

const [, , reviewFolder, wanted = ""] = process.argv;
const FOLDER = reviewFolder ?? join(import.meta.dirname, "..", "..", "docs", "images");
const SIZES = { desktop: { width: 1366, height: 768 }, phone: { width: 390, height: 844 } };
/** Long enough to fill the charts. */
const FILL_MS = reviewFolder === undefined ? 60_000 : 0;
/** The files in `docs/images`, by the view, size and color scheme that they show. */
const PUBLISHED: Readonly<Record<string, string>> = {
  "cluster-desktop-light": "healthy",
  "editor-desktop-light": "editor",
  "history-desktop-light": "history",
  "usage-desktop-light": "usage",
  "undo-desktop-dark": "dark",
  "election-desktop-light": "leader-killed",
};

async function take(page: Page, view: string): Promise<void> {
  for (const [size, viewport] of Object.entries(SIZES)) {
    for (const colorScheme of ["light", "dark"] as const) {
      const variant = `${view}-${size}-${colorScheme}`;
      const name = reviewFolder === undefined ? PUBLISHED[variant] : variant;
      if (name === undefined || !RegExp(wanted).test(name)) continue;
      await page.setViewportSize(viewport);
      await page.emulateMedia({ colorScheme });
      const isWhole = reviewFolder !== undefined || view === "usage";
      const fullPage = isWhole && !(await page.isVisible("dialog"));
      await page.screenshot({ path: join(FOLDER, `${name}.png`), fullPage });
    }
  }
  await page.setViewportSize(SIZES.desktop);
}

/** Captures the dialog opened by the first button with this name inside `within`. */
async function takeDialog(page: Page, view: string, name: string, within = "main"): Promise<void> {
  await page.locator(within).getByRole("button", { name, exact: true }).first().click();
  await page.locator("dialog[open]").waitFor();
  await take(page, `dialog-${view}`);
  await page.keyboard.press("Escape");
}

/** Enables authentication, and signs out. */
async function takeSignIn(page: Page): Promise<void> {
  await page.getByRole("button", { name: "Enable…" }).click();
  await page.getByLabel("New password for root").fill("a long password");
  await page.getByLabel("Repeat the password").fill("a long password");
  await take(page, "dialog-enable-auth");
  await page.keyboard.press("Enter");
  await page.getByText("this session").waitFor();
  await take(page, "signed-in");
  await page.getByRole("button", { name: "Sign out" }).click();
  await page.locator(".sign-in").waitFor();
  await take(page, "sign-in");
}

async function takeAll(page: Page, cluster: Cluster, revision: number): Promise<void> {
  const show = async (view: string, hash: string, selector: string) => {
    await page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
    await page.locator(selector).first().waitFor();
    await page.locator(".loading").first().waitFor({ state: "detached" });
    await take(page, view);
  };
  const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
  await show("cluster", "#/cluster", ".health.green");
  await show("usage", "#/usage", ".traffic .bar");
  await show("usage-prefix", "#/usage?prefix=/registry/pods/", ".space .key:text-is('shop/')");
  await page.getByRole("switch").click();
  await show("keys", "#/keys?prefix=app/", ".listing table");
  await takeDialog(page, "delete-prefix", "Delete all…");
  await click("Go to a time…");
  await take(page, "time");
  await click("Close");
  await page.getByLabel("Search keys").fill("flag");
  await show("search", "#/keys?prefix=app/", ".tree mark");
  await page.getByLabel("Search keys").fill("");
  await show("history", "#/keys?key=app/config&view=history", ".view table");
  await show("key", "#/keys?key=app/config", ".json");
  await takeDialog(page, "delete-key", "Delete…");
  await click("Edit");
  await show("editor", "#/keys?key=app/config", ".cm-line");
  await show("earlier", `#/keys?prefix=app/&revision=${revision}`, ".listing table");
  await show("undo", `#/keys?prefix=app/&revision=${revision}&view=compare`, ".comparison");
  await takeDialog(page, "undo", "Undo…");
  await show("compare", `#/keys?key=app/config&revision=${revision}&view=compare`, ".facts");
  await show("services", "#/keys?prefix=services/", ".listing :text('web/')");
  await click("Delete all…");
  await page.getByLabel("Type the prefix to confirm").fill("services/");
  await click("Delete");
  await show("deleted", "#/keys?prefix=services/", ".notice button");
  await click("Undo");
  await page.locator("dialog").getByRole("button", { name: "Undo" }).click();
  await page.getByText("Review or revert").waitFor();
  await click("Dismiss");
  await show("kubernetes", `#/keys?key=${POD_KEY}`, ".kubernetes");
  await show("hex", `#/keys?key=${POD_KEY}&view=hex`, ".hex");
  await show("lease", "#/leases?lease=1", ".lease table");
  await show("leases", "#/leases", "[aria-label=Locks] table");
  await takeDialog(page, "release-lock", "Release…");
  await show("users", "#/users", "[aria-label=Tokens] table");
  await takeDialog(page, "user", "New user");
  await takeDialog(page, "role", "Edit", "[aria-label=Roles]");
  await takeDialog(page, "token", "New token");
  await page.evaluate('location.hash = "#/cluster"');
  await (await cluster.leader()).kill();
  await show("election", "#/cluster", ".ring .vote text");
  await page.evaluate('location.hash = "#/users"');
  await takeSignIn(page);
}

async function run(page: Page, cluster: Cluster, signal: AbortSignal): Promise<void> {
  const program = await bundle(join(cluster.folder, "program"));
  for (const member of cluster.members) {
    member.program = program;
    member.start();
  }
  await cluster.ready();
  // The README kills n1.
  const transfer = { method: "POST", body: { target: "n1" } } as const;
  await call(`${(await cluster.leader()).url}/v1/cluster/leader`, transfer);
  const leader = await cluster.leader();
  const revision = await fill(leader.url);
  const follower = cluster.members.find((member) => member !== leader) ?? leader;
  void work(follower.url, signal);
  // At the leader, the console would fail over, and a notice would cover the election's footer.
  await page.goto(`${follower.url}/ui`);
  await sleep(FILL_MS);
  await takeAll(page, cluster, revision);
}

if (browserPath === null) throw new Error("Chromium was not found: install it, or set CHROMIUM");
mkdirSync(FOLDER, { recursive: true });
const browser = await launchBrowser(browserPath);
const cluster = await Cluster.start({ stopped: true });
const stop = new AbortController();
try {
  const page = await browser.newPage({ viewport: SIZES.desktop });
  page.on("pageerror", (error) => console.error(error));
  await run(page, cluster, stop.signal);
} finally {
  stop.abort();
  await browser.close();
  await cluster[Symbol.asyncDispose]();
}
