/** The recipe for production in docs/GETTING-STARTED.md, with the Debian package's settings. */
import { copyFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { onTestFinished, test } from "vitest";
import { NodeProcess } from "../support/node-process.ts";
import { Recipe } from "./production/recipe.ts";
import {
  certificateFilesOf,
  type Host,
  type Installation,
  Site,
  settingsFor,
} from "./production/site.ts";
import { needMissing, openConsoleWithCertificate, trustCa } from "./production/users.ts";
import { followWholeRecipe } from "./production/whole-recipe.ts";

/** Takes the place of systemd. Each host's folder stands for /etc/quorate. */
class Processes implements Installation {
  readonly #site: Site;
  readonly #settings = new Map<Host, NodeJS.ProcessEnv>();
  readonly #running = new Map<Host, NodeProcess>();

  constructor(site: Site) {
    this.#site = site;
    onTestFinished(async () => {
      for (const node of this.#running.values()) await node.kill();
    });
  }

  async install(host: Host): Promise<void> {
    for (const file of certificateFilesOf(host)) {
      copyFileSync(join(this.#site.folder, "certs", file), join(host.folder, file));
    }
    const [, settings] = this.#site.blocks("With the Debian package");
    const own = settingsFor(host, settings).replaceAll("/etc/quorate", host.folder);
    this.#settings.set(host, parseEnv(own));
    await this.start(host);
  }

  async acceptPasswords(host: Host): Promise<void> {
    const [changes] = this.#site.blocks("Accept passwords and tokens");
    this.#settings.set(host, { ...this.#settings.get(host), ...parseEnv(changes) });
    await this.#stop(host);
    await this.start(host);
  }

  async wipe(host: Host): Promise<void> {
    await this.#stop(host);
    rmSync(join(host.folder, "data"), { recursive: true });
  }

  async start(host: Host): Promise<void> {
    const args = ["serve", "--data-dir", join(host.folder, "data"), "--log-format", "json"];
    this.#running.set(host, new NodeProcess(args, { env: this.#settings.get(host) }));
  }

  async #stop(host: Host): Promise<void> {
    const node = this.#running.get(host);
    node.signal("SIGTERM");
    await node.exited;
  }
}

test.skipIf(needMissing !== null)("the cluster ends usable, and is never open", async () => {
  const site = new Site();
  await followWholeRecipe(site, new Processes(site));
});

test.skipIf(needMissing !== null)("a browser with a certificate needs no password", async () => {
  const site = new Site();
  const recipe = new Recipe(site, new Processes(site));
  await recipe.foundCluster();
  await recipe.createUsers();
  await trustCa(site);
  await openConsoleWithCertificate(site);
});
