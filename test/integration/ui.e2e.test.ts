/** The live page in a real browser, at a follower of a real cluster. */
import type { Browser, Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { must } from "../../src/lib/assert.ts";
import { browserPath, launchBrowser } from "./browser.ts";
import { call, put } from "./client.ts";
import { Cluster, type Member } from "./cluster.ts";

const PATIENT = 60_000;

describe.skipIf(browserPath === null)(browserPath === null ? "no Chromium" : "the page", () => {
  let browser: Browser;
  let cluster: Cluster;
  let page: Page;
  let member: Member;
  /** Whatever the page has asked, and what has gone wrong in it. */
  const asked: string[] = [];
  const errors: string[] = [];

  beforeAll(async () => {
    cluster = await Cluster.start();
    browser = await launchBrowser(must(browserPath, "skipped without"));
    const leader = await cluster.leader();
    member = must(
      cluster.members.find((each) => each !== leader),
      "there are three",
    );
    await put(member, "app/eu/west/host-7", "ten");
    page = await browser.newPage();
    page.setDefaultTimeout(PATIENT);
    page.on("request", (request) => asked.push(request.url()));
    page.on("pageerror", (error) => errors.push(String(error)));
    await page.goto(`${member.url}/`);
  });

  afterAll(async () => {
    await browser.close();
    await cluster[Symbol.asyncDispose]();
  });

  const says = (text: string | RegExp) => page.getByText(text).first().waitFor();

  test("opens at the address of a node, and says that all is well", async () => {
    expect(page.url()).toBe(`${member.url}/ui`);
    await says("All is well");
    await says(/1 may fail/);
    expect(await page.locator(".ring .node").count()).toBe(3);
  });

  test("has no horizontal scroll at 390 pixels", async () => {
    await page.setViewportSize({ width: 390, height: 844 });
    await page.locator("button[data-folder='app/']").click();
    const width = "document.documentElement.scrollWidth";
    expect(await page.evaluate(width)).toBe(390);
    await page.setViewportSize({ width: 1240, height: 900 });
  });

  test("finds a key by any part of it, and shows it as it changes", async () => {
    await page.keyboard.press("/");
    await page.keyboard.type("st/HOST");
    await page.locator("button[title='app/eu/west/host-7']").waitFor();
    await page.keyboard.press("ArrowDown");
    await page.keyboard.press("Enter");
    await page.locator("pre.value", { hasText: "ten" }).waitFor();
    await put(member, "app/eu/west/host-7", "eleven");
    await page.locator("pre.value", { hasText: "eleven" }).waitFor();
  });

  test("is read-only until unlocked, and writes over no version it has not seen", async () => {
    const edit = page.getByRole("button", { name: "Edit", exact: true });
    expect(await edit.count()).toBe(0);
    await page.getByRole("button", { name: "unlock" }).click();
    await edit.click();
    await page.locator("textarea").fill("mine");
    await put(member, "app/eu/west/host-7", "theirs");
    await page.getByRole("button", { name: "Save over version 2" }).click();
    await says(/Not written: somebody has changed this key/);
    await page.getByRole("button", { name: "Show what is there now" }).click();
    await page.locator("pre.value", { hasText: "theirs" }).waitFor();
    await edit.click();
    await page.locator("textarea").fill("mine");
    await page.getByRole("button", { name: "Save over version 3" }).click();
    await page.locator("pre.value", { hasText: "mine" }).waitFor();
  });

  test("shows large numbers exactly, and keeps CRLF in the editor", async () => {
    const key = "app/eu/west/host-7";
    await put(member, key, '{"id":\r\n1234567890123456789}');
    await page.locator(".json .number", { hasText: "1234567890123456789" }).waitFor();
    await page.getByRole("button", { name: "Edit", exact: true }).click();
    await page.locator("textarea").fill('{"id":\n1234567890123456788}\n');
    await page.getByRole("button", { name: "Save over version 5" }).click();
    await page.locator(".json .number", { hasText: "1234567890123456788" }).waitFor();
    const { body } = await call(`${member.url}/v1/kv/${key}`);
    expect(body).toMatchObject({ value: '{"id":\r\n1234567890123456788}\r\n' });
    await page.getByRole("button", { name: "5", exact: true }).click();
    await page.locator(".row.gone", { hasText: "1234567890123456789" }).waitFor();
  });

  test("deletes only what was typed", async () => {
    await page.getByRole("button", { name: "Delete…" }).click();
    const confirm = page.getByRole("button", { name: "Delete", exact: true });
    await page.getByLabel("Key", { exact: true }).fill("app/eu/west/host-");
    expect(await confirm.isDisabled()).toBe(true);
    await page.getByLabel("Key", { exact: true }).fill("app/eu/west/host-7");
    await confirm.click();
    await says("1 key is deleted");
  });

  test("asks for a user where the cluster has users", async () => {
    await put(member, "team/color", "blue");
    await put(member, "greeting", "hello");
    const permissions = [{ prefix: "team/", right: "read" }];
    await change("/v1/roles/team", { permissions });
    await change("/v1/users/ann", { password: "hers", roles: ["team"] });
    await change("/v1/auth", { enabled: true, password: "a long one" });
    await signIn("ann", "not hers");
    await page.getByRole("alert").waitFor();
    await signIn("ann", "hers");
    await says("All is well");
    await page.locator("button[data-folder='team/']").click();
    await page.locator("button[title='team/color']").waitFor();
    await page.getByRole("button", { name: "Sign out" }).click();
    await signIn("root", "a long one");
    await page.locator("button[title='greeting']").waitFor();
  });

  async function change(path: string, body: unknown): Promise<void> {
    const { status } = await call(`${member.url}${path}`, { method: "PUT", body });
    expect(status).toBe(200);
  }

  async function signIn(name: string, password: string): Promise<void> {
    await page.getByLabel("Name").fill(name);
    await page.getByLabel("Password").fill(password);
    await page.getByRole("button", { name: "Sign in" }).click();
  }

  test("tells when the leader is killed, and when there is no majority, and no node", async () => {
    const leads = page.locator(".ring .node.leader .name");
    const first = must(await leads.textContent(), "there is a leader");
    await cluster.member(first).kill();
    await page.locator(".ring .node.silent", { hasText: first }).waitFor();
    await page.getByText(/heard \d+ s ago/).waitFor();
    await says("Not all is well");
    await leads.filter({ hasNotText: first }).waitFor();
    const second = must(await leads.textContent(), "there is a new leader");
    await says(new RegExp(`${second} leads`));
    const other = cluster.running.find((each) => each !== member);
    await must(other, "one more runs").kill();
    await page.locator(".health.grey", { hasText: "No majority" }).waitFor();
    await member.kill();
    await says(`${member.name} does not answer`);
    await says(/Last heard .* ago/);
  });

  test("has asked nobody but its node, and had no error", () => {
    expect(asked.length).toBeGreaterThan(20);
    expect(asked.filter((url) => !url.startsWith(`${member.url}/`))).toEqual([]);
    expect(errors).toEqual([]);
  });
});
