/** The console when its session ends, its user changes, or its node goes away. */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { browserPath } from "../../support/browser.ts";
import { basic, call } from "../../support/client.ts";
import { Cluster, type Member } from "../../support/cluster.ts";
import { isProxyMissing, startProxy } from "../../support/example-proxy.ts";
import { eventually, until } from "../../support/until.ts";
import type { ConsolePage } from "./console-page.ts";
import { capture, sharedBrowser } from "./console-site.ts";

const PASSWORDS = { root: "a long one", ann: "her own" };
const READ_APP = { prefix: "app/", right: "read" };

describe.skipIf(browserPath === null)("the console", () => {
  const open = sharedBrowser();
  let cluster: Cluster;
  let headers = {};

  /** Calls the API as root, until a node has a leader. */
  const api = (method, path, body?) =>
    until(`${method} ${path} has a response`, async () => {
      const reply = await call(cluster.running[0].url + path, { method, body, headers });
      return reply.status < 500 && reply.body;
    });
  const followers = async () => {
    const leader = await until(
      "there is a leader",
      async () => (await api("GET", "/v1/status")).leader,
    );
    return cluster.running.filter(({ name }) => name !== leader);
  };
  const sessions = async () =>
    (await api("GET", "/v1/tokens")).tokens.filter(({ purpose }) => purpose === "console session");
  const endSessions = async () => {
    for (const { id } of await sessions()) await api("DELETE", `/v1/tokens/${String(id)}`);
  };

  async function newToken(name: keyof typeof PASSWORDS) {
    const request = { headers: basic(name, PASSWORDS[name]), body: { purpose: "console session" } };
    const url = `${cluster.running[0].url}/v1/tokens`;
    return (await call(url, { method: "POST", ...request })).body.token;
  }

  async function signIn(ui: ConsolePage, name: keyof typeof PASSWORDS): Promise<void> {
    await ui.signIn(name, PASSWORDS[name]);
    await ui.shows(name, ".session .user");
  }

  async function openAsRoot(url: string): Promise<ConsolePage> {
    const ui = await open(url);
    await signIn(ui, "root");
    await ui.page.getByRole("switch").click();
    return ui;
  }

  /** Kills a member for the rest of the test. */
  async function kill(member: Member): Promise<void> {
    onTestFinished(async () => {
      member.start();
      await cluster.ready();
    });
    await member.kill();
  }

  beforeAll(async () => {
    cluster = await Cluster.start({ settings: { "election-ms": 1_000 } });
    for (const { url } of cluster.members) {
      await until("the members know each other's client URLs", async () => {
        const { members } = (await call(`${url}/v1/cluster`)).body;
        return members.every((member) => member.client_url !== null);
      });
    }
    await api("PUT", "/v1/kv/secret/pw", { value: "hunter1" });
    await api("PUT", "/v1/kv/secret/pw", { value: "hunter2" });
    const lease = (await api("POST", "/v1/leases", { ttl: 3_600 })).id;
    await api("PUT", "/v1/kv/app/port", { value: "8080", lease });
    await api("POST", "/v1/locks/secret-job", { ttl: 3_600 });
    await api("PUT", "/v1/roles/app", { permissions: [READ_APP] });
    await api("PUT", "/v1/users/ann", { password: PASSWORDS.ann, roles: ["app"] });
    await api("PUT", "/v1/users/root", { password: PASSWORDS.root, roles: ["root"] });
    const { token } = await api("POST", "/v1/tokens", { user: "root" });
    headers = { authorization: `Bearer ${String(token)}` };
    await api("PUT", "/v1/auth", { enabled: true });
  });

  afterAll(() => cluster[Symbol.asyncDispose]());

  test("gives a draft back to its user, and nothing of it to the next one", async () => {
    const ui = await openAsRoot(`${cluster.members[0].url}/ui#/keys?key=secret/pw`);
    await ui.click("Edit");
    await ui.type("hunter3");
    await endSessions();
    await signIn(ui, "root");
    await ui.shows("hunter3", ".cm-content");
    await endSessions();
    await signIn(ui, "ann");
    expect(await ui.page.getByRole("switch").isChecked()).toBe(false);
    await ui.shows(/^ann does not have permission/, ".pane .problem");
    expect(await ui.page.locator(".editor").count()).toBe(0);
  });

  test("says why a session has ended, and drops its dialog and its late responses", async () => {
    const ui = await openAsRoot(`${cluster.members[0].url}/ui#/keys?key=secret/pw`);
    await ui.click("Undo from here", ".changes li:has-text('updated')");
    await ui.shows("hunter1", "dialog");
    onTestFinished(async () => {
      await api("PUT", "/v1/kv/secret/pw", { value: "hunter2" });
    });
    const slow = await ui.delayResponse("**/v1/txn");
    await ui.click("Undo", "dialog");
    await slow.arrived;
    await endSessions();
    await ui.shows(/Your session has ended.*A change was in progress/, ".sign-in");
    await capture(ui, "ended");
    expect(await ui.page.locator("body").innerText()).not.toMatch(/hunter|secret/);
    await ui.go("#/keys?key=app/port");
    await signIn(ui, "ann");
    slow.release();
    await ui.shows("8080", ".view");
    expect(await ui.page.locator("body").innerText()).not.toMatch(/hunter|secret|Returned/);
  });

  test("signs in once after a double click, and ignores a token that is out of sight", async () => {
    await endSessions();
    const ui = await open(`${cluster.members[0].url}/ui`);
    await ui.page.getByText("Use a token instead").click();
    await ui.fill("Token", "wrong");
    await ui.page.getByText("Use a token instead").click();
    await ui.fill("User name", "ann");
    await ui.fill("Password", PASSWORDS.ann);
    await ui.button("Sign in").dblclick();
    await ui.shows("ann", ".session .user");
    expect(ui.requests.filter((url) => url.endsWith("/v1/tokens"))).toHaveLength(1);
    await ui.button("Sign out").dblclick();
    await ui.shows("Sign in", "h1");
    await expect.poll(sessions).toEqual([]);
  });

  test("names the permission to write, and follows a change of the user's role", async () => {
    onTestFinished(async () => {
      await api("PUT", "/v1/roles/app", { permissions: [READ_APP] });
    });
    const ui = await open(`${cluster.members[0].url}/ui#/keys?prefix=app/`);
    await signIn(ui, "ann");
    await ui.page.getByRole("switch").click();
    await ui.click("New key");
    await ui.fill("Key", "other/key");
    await ui.click("Save");
    await ui.shows(/^ann does not have permission to write the key "other\/key"/, ".problem");
    await ui.click("Cancel");
    await ui.confirm("Discard changes");
    await ui.shows("8080", ".listing");
    await api("PUT", "/v1/roles/app", { permissions: [{ ...READ_APP, prefix: "other/" }] });
    await ui.shows("other/", ".tree .row");
    await ui.lacks("8080", ".listing");
  });

  test("does not repeat a refused read, as each refusal is a line in the audit log", async () => {
    const ui = await open(`${cluster.members[0].url}/ui#/keys`);
    await signIn(ui, "ann");
    await ui.shows("You can read only some keys");
    await eventually(async () => expect(await ui.requestsDuring(4, /\/v1\/kv/)).toEqual([]));
  });

  test("waits between attempts while the API refuses it, but no sign-in is required", async () => {
    const ui = await open(`${cluster.members[0].url}/ui`);
    await ui.shows("Sign in", "h1");
    // A proxy can pick a node that has not yet learned that authentication is enabled.
    const json = { required: false, origins: [] };
    await ui.page.route("**/ui/sign-in", (route) => route.fulfill({ json }));
    await ui.requestsDuring(1, /./);
    expect((await ui.requestsDuring(2, /sign-in/)).length).toBeGreaterThan(2);
  });

  test("fails over on the sign-in page, and leaves it without authentication", async () => {
    const [first, second] = await followers();
    const ui = await open(`${first.url}/ui#/keys?key=app/port`);
    const other = await open(`${second.url}/ui#/keys?key=app/port`);
    await other.shows("Sign in", "h1");
    await kill(first);
    await ui.page.locator(`.foot a:not([href^='${first.url}'])`).waitFor();
    await signIn(ui, "ann");
    await ui.shows("8080", ".view");
    onTestFinished(async () => {
      await api("PUT", "/v1/auth", { enabled: true });
    });
    await api("PUT", "/v1/auth", { enabled: false });
    await other.shows("8080", ".view");
    await ui.lacks("ann", ".session .user");

    await other.page.getByRole("switch").click();
    await other.click("Edit");
    await other.type("anonymous draft");
    await api("PUT", "/v1/auth", { enabled: true });
    await other.shows("sign in as root", ".sign-in");
    await signIn(other, "root");
    await other.shows("anonymous draft", ".cm-content");
  });

  test("recovers each view from a failed node, an ended session and fewer rights", async () => {
    const [first] = await followers();
    const token = await newToken("root");
    const { lease } = await api("GET", "/v1/kv/app/port");
    const DENIED = "ann does not have permission";
    // The URL of each view, what root sees in it, and what ann sees.
    const views = [
      ["cluster", "Download backup", "Download backup"],
      ["keys", "hunter2", "You can read only some keys"],
      ["keys?key=secret/pw", "hunter2", DENIED],
      ["keys?key=secret/pw&view=history", "Version 2", DENIED],
      ["keys?prefix=secret/&revision=2&view=compare", "hunter2", DENIED],
      ["usage", "secret/", "Choose one of your prefixes"],
      ["leases", "secret-job", "app/port"],
      [`leases?lease=${String(lease)}`, "app/port", "app/port"],
      ["users", "Clients must present credentials", "You can see your own account"],
    ];
    const signInWith = async (ui: ConsolePage, given) => {
      await ui.page.getByText("Use a token instead").click();
      await ui.fill("Token", given);
      const statuses = [];
      ui.page.on("response", (response) => {
        const hasToken = response.request().headers().authorization === `Bearer ${String(given)}`;
        if (hasToken) statuses.push(response.status());
      });
      // Nine tabs can overload the machine. A sign-in that fails then is repeated, as by a user.
      const submit = (forms) => forms.map((form) => form.requestSubmit()).length === 0;
      const isSignedIn = () => ui.page.locator("form.sign-in").evaluateAll(submit);
      await until("the tab has signed in", isSignedIn);
      expect(statuses).toContain(200);
      expect(statuses).not.toContain(401);
    };
    const tabs = await Promise.all(views.map(([hash]) => open(`${first.url}/ui#/${hash}`)));
    const inEachTab = (check) => Promise.all(tabs.map((ui, at) => check(ui, views[at])));
    await inEachTab(async (ui, [, ofRoot]) => {
      await signInWith(ui, token);
      await ui.shows(ofRoot, "main");
    });
    await kill(first);
    await inEachTab(async (ui, [, ofRoot]) => {
      await ui.shows(new RegExp(`Connected to (?!${first.name})`), ".foot");
      await ui.lacks(/./, ".problem");
      await ui.shows(ofRoot, "main");
    });
    await endSessions();
    const annsToken = await newToken("ann");
    await inEachTab(async (ui, [, , ofAnn]) => {
      await signInWith(ui, annsToken);
      await ui.shows(ofAnn, "main");
      expect(await ui.page.locator("body").innerText()).not.toMatch(/hunter|secret-job/);
      if (ofAnn !== DENIED) await ui.lacks(/./, ".problem");
    });
  });

  test.skipIf(isProxyMissing("nginx"))(
    "works behind the nginx sample when a node fails",
    async () => {
      await using proxy = await startProxy(
        "nginx",
        cluster.members.map(({ url }) => url),
      );
      const ui = await openAsRoot(`${proxy.url}/ui#/keys?prefix=app/`);
      await ui.click("New key");
      await ui.fill("Key", "app/a//b");
      await ui.type("through the proxy");
      await kill((await followers())[0]);
      await ui.save();
      await ui.shows("through the proxy", ".view");
      await ui.click("Undo from here");
      await ui.confirm("Undo");
      await ui.shows("This key does not exist");
      await ui.fill("Search keys", "a//b");
      await ui.shows("deleted", ".tree .row");
      await ui.go("#/leases");
      await ui.shows("secret-job");
      await ui.click("Sign out");
      await ui.shows("Sign in", "h1");
      expect(new URL(ui.page.url()).origin).toBe(proxy.url);
    },
  );

  // The cluster keeps only two members, so this comes last.
  test("moves to another member when its node is removed, but not with a draft", async () => {
    const removed = cluster.members[2];
    const hash = "#/keys?key=app/port";
    const signedOut = await open(`${removed.url}/ui${hash}`);
    const ui = await openAsRoot(`${removed.url}/ui${hash}`);
    await ui.click("Edit");
    await ui.type("unsaved");
    await api("DELETE", `/v1/cluster/members/${removed.name}`);
    const hasMoved = (url: URL) => url.origin !== removed.url && url.hash === hash;
    await signedOut.page.waitForURL(hasMoved);
    await ui.shows("Copy your unsaved changes", ".banner");
    await ui.shows("unsaved", ".cm-content");
    await ui.click("Cancel");
    await ui.click("Discard changes");
    await ui.page.waitForURL(hasMoved);
    await signIn(ui, "root");
    await ui.shows("8080", ".view");
  });
});
