/** The users of the finished cluster: a program, a person with Chromium, and Prometheus. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { chromium } from "playwright-core";
import { expect } from "vitest";
import { parse, stringify } from "yaml";
import { ConsolePage } from "../../http/console/console-page.ts";
import { browserPath, launchBrowser } from "../../support/browser.ts";
import { call } from "../../support/client.ts";
import { hasSecondLoopback } from "../../support/platform.ts";
import { freePorts } from "../../support/ports.ts";
import { eventually } from "../../support/until.ts";
import { blocksOf, sectionOf, textOf } from "../manual.ts";
import { PASSWORD, type Site } from "./site.ts";

const ROOT = join(import.meta.dirname, "..", "..", "..");
const REMEDY = sectionOf(textOf("docs/TROUBLESHOOTING.md"), "A browser or Prometheus is refused");

const isInstalled = (tool: string): boolean => spawnSync("which", [tool]).status === 0;

/** What this machine lacks for the recipe, or null. */
export const needMissing: string | null =
  ["curl", "openssl", "certutil", "prometheus"].find((tool) => !isInstalled(tool)) ??
  (browserPath === null ? "Chromium" : null) ??
  (hasSecondLoopback ? null : "the address 127.0.0.2");

/** Writes the key `app/color`. */
export async function connectProgram(site: Site): Promise<void> {
  const [program] = site.blocks("Connect a program", "ts");
  const client = JSON.stringify(join(ROOT, "src", "client", "index.ts"));
  const adapted = program
    .replace('"quorate-client"', client)
    .replace("endpoints:", "timeoutMs: 60_000, endpoints:");
  writeFileSync(join(site.folder, "program.mts"), adapted);
  await site.run("node program.mts");
  const [curl] = site.blocks("Connect a program");
  expect(await site.run(`${curl} --silent`)).toBe('{"value":"green"}');
  const outside = curl.replace("/app/", "/other/");
  expect(await site.run(`${outside} --silent`)).toContain("PERMISSION_DENIED");
}

/** The browser refuses the nodes until it has been told to trust the CA. */
export async function trustCa(site: Site): Promise<void> {
  await expect(withConsole(site, async () => {})).rejects.toThrow("ERR_CERT_AUTHORITY_INVALID");
  await site.run(site.blocks("Open the console")[0]);
}

/** While nodes require certificates, the browser shows the error that Troubleshooting quotes. */
export async function meetRefusal(site: Site): Promise<void> {
  const [quoted] = REMEDY.match(/^\{"code":.*(?=…)/m);
  await withConsole(site, (ui) => ui.shows(quoted));
}

/** Signs in, and looks at the program's key. */
export async function openConsole(site: Site): Promise<void> {
  await withConsole(site, async (ui) => {
    await ui.signIn("ann", PASSWORD);
    await ui.shows("The cluster is healthy");
    await ui.go("#/keys?key=app/color");
    await ui.shows("green");
    expect(ui.errors).toEqual([]);
  });
}

/** The remedy for nodes that must keep requiring certificates. */
export async function openConsoleWithCertificate(site: Site): Promise<void> {
  const section = sectionOf(textOf("docs/SECURITY.md"), "Give a browser a certificate");
  const [commands] = blocksOf(section, "sh");
  await site.run(`${commands} -passout pass:secret`);
  // This command and the preference stand for the browser's dialogs.
  await site.run('pk12util -d "sql:$store" -i ann.p12 -W secret');
  const exceptions = { auto_select_certificate: { "*,*": { setting: { filters: [{}] } } } };
  const profile = join(site.folder, "profile");
  mkdirSync(join(profile, "Default"), { recursive: true });
  const preferences = JSON.stringify({ profile: { content_settings: { exceptions } } });
  writeFileSync(join(profile, "Default", "Preferences"), preferences);

  const options = { executablePath: browserPath, env: site.env };
  await using browser = await chromium.launchPersistentContext(profile, options);
  const ui = await ConsolePage.open(browser, consoleUrl(site));
  await ui.shows("The cluster is healthy");
  await ui.shows("ann", ".user");
}

async function withConsole(site: Site, use: (ui: ConsolePage) => Promise<void>): Promise<void> {
  await using browser = await launchBrowser(browserPath, site.env);
  await use(await ConsolePage.open(browser, consoleUrl(site)));
}

function consoleUrl(site: Site): string {
  const section = sectionOf(textOf("docs/GETTING-STARTED.md"), "Open the console");
  return site.adapted(section).match(/https:.*?\/ui/)[0];
}

/** Runs Prometheus with the shipped files and the manual's job, until it has scraped all nodes. */
export async function scrapeMetrics(site: Site): Promise<void> {
  const cwd = join(site.folder, "prometheus");
  cpSync(join(ROOT, "deploy", "prometheus"), cwd, { recursive: true });
  copyFileSync(join(site.folder, "certs", "ca.crt"), join(cwd, "ca.crt"));
  const file = join(cwd, "prometheus.yml");
  const shipped = readFileSync(file, "utf8").replaceAll("interval: 15s", "interval: 2s");
  const [job] = site.blocks("Scrape the metrics", "yaml");
  writeFileSync(file, stringify({ ...parse(shipped), ...parse(job) }));

  const [port] = await freePorts(1);
  const args = ["--config.file=prometheus.yml", "--storage.tsdb.path=data"];
  const listen = `--web.listen-address=127.0.0.1:${port}`;
  const prometheus = spawn("prometheus", [...args, listen], { cwd, stdio: "ignore" });
  const exited = once(prometheus, "exit");
  try {
    await eventually(async () => {
      const { body } = await call(
        `http://127.0.0.1:${port}/api/v1/query?query=etcd_server_has_leader`,
      );
      const scraped = body["data"].result.map(({ metric }) => metric.instance);
      expect(scraped.toSorted()).toEqual(site.hosts.map(({ address }) => `${address}:4001`));
    });
  } finally {
    prometheus.kill("SIGKILL");
    await exited;
  }
}
