/** Runs `deploy/compose` on three simulated hosts, each with its own loopback address. */
import { execFile, spawnSync } from "node:child_process";
import { appendFileSync, copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { onTestFinished } from "vitest";
import { textOf } from "../docs/manual.ts";
import {
  certificateFilesOf,
  type Host,
  type Installation,
  type Site,
  settingsFor,
} from "../docs/production/site.ts";

/** The command of Docker Compose: the plugin, or the older program. Null: neither is installed. */
export const compose =
  [["docker", "compose"], ["docker-compose"]].find(([program = "", ...args]) => {
    return spawnSync(program, [...args, "version"]).status === 0;
  }) ?? null;

/** Follows the steps for containers in docs/GETTING-STARTED.md. */
export class Hosts implements Installation {
  readonly #site: Site;
  readonly #image: string;
  readonly #settings: string;

  constructor(site: Site, image: string) {
    this.#site = site;
    this.#image = image;
    this.#settings = site.adapted(textOf("deploy/compose/n1.env"));
  }

  async install(host: Host): Promise<void> {
    mkdirSync(join(host.folder, "certs"));
    for (const file of certificateFilesOf(host)) {
      copyFileSync(join(this.#site.folder, "certs", file), join(host.folder, "certs", file));
    }
    this.copy(host, "docker-compose.yml");
    const settings = `${settingsFor(host, this.#settings)}QUORATE_IMAGE=${this.#image}\n`;
    writeFileSync(join(host.folder, ".env"), settings);
    onTestFinished(() => this.wipe(host));
    await this.run(host, this.#site.blocks("With containers")[0]);
  }

  async acceptPasswords(host: Host): Promise<void> {
    const [, settings, commands] = this.#site.blocks("Accept passwords and tokens");
    this.copy(host, "passwords.yml");
    appendFileSync(join(host.folder, ".env"), `${settings}\n`);
    await this.run(host, commands);
  }

  async wipe(host: Host): Promise<void> {
    await this.run(host, "docker compose down --volumes");
  }

  async start(host: Host): Promise<void> {
    await this.run(host, "docker compose up --detach");
  }

  /** Copies a file of `deploy/compose` to the host. */
  copy({ folder }: Host, file: string): void {
    writeFileSync(join(folder, file), textOf(`deploy/compose/${file}`));
  }

  /** Runs commands in the host's folder, which names the Compose project. Rejects if one fails. */
  async run({ folder }: Host, commands: string): Promise<void> {
    const script = commands.replaceAll("docker compose", compose.join(" "));
    const inherited = Object.entries(process.env).filter(([name]) => {
      return !/^(COMPOSE|QUORATE)_/.test(name);
    });
    const env = Object.fromEntries(inherited);
    await promisify(execFile)("bash", ["-ec", script], { cwd: folder, env });
  }
}
