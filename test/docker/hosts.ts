/** Runs `deploy/compose` on three simulated hosts, each with its own loopback address. */
import { execFileSync, spawnSync } from "node:child_process";
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { printed, quorate, type Result } from "../cli/run.ts";

const DEPLOY = join(import.meta.dirname, "..", "..", "deploy", "compose");
const NAMES = ["n1", "n2", "n3"];
const HOSTS = "127.0.1.";

/** The command of Docker Compose: the plugin, or the older program. Null: neither is installed. */
export const compose =
  [["docker", "compose"], ["docker-compose"]].find(([program = "", ...args]) => {
    return spawnSync(program, [...args, "version"]).status === 0;
  }) ?? null;

export class Hosts {
  readonly #folder = mkdtempSync(join(tmpdir(), "quorate-hosts-"));

  /** Follows docs/GETTING-STARTED.md, with other addresses. */
  async start(image: string): Promise<void> {
    const certs = join(this.#folder, "certs");
    const nodes = NAMES.map((name, at) => `${name}=${HOSTS}${at + 1}`);
    printed(await quorate(["certs", "create", "--dir", certs, ...nodes, "root"]));
    const example = readFileSync(join(DEPLOY, "n1.env"), "utf8").replaceAll("10.0.0.", HOSTS);
    for (const [at, name] of NAMES.entries()) {
      const host = join(this.#folder, name);
      mkdirSync(host);
      copyFileSync(join(DEPLOY, "docker-compose.yml"), join(host, "docker-compose.yml"));
      cpSync(certs, join(host, "certs"), { recursive: true });
      const own = example
        .replace(/^NAME=.*/m, `NAME=${name}`)
        .replace(/^ADDRESS=.*/m, `ADDRESS=${HOSTS}${at + 1}`);
      const owner = `OWNER=${process.getuid?.()}\nIMAGE=${image}\n`;
      writeFileSync(join(host, ".env"), own + owner);
      this.#compose(name, "up", "--detach");
    }
  }

  /** Runs the client as `root`. */
  quorate(...args: readonly string[]): Promise<Result> {
    const certs = join(this.#folder, "certs");
    const env = {
      QUORATE_ENDPOINTS: NAMES.map((_name, at) => `https://${HOSTS}${at + 1}:4001`).join(","),
      QUORATE_CACERT: join(certs, "ca.crt"),
      QUORATE_CERT: join(certs, "root.crt"),
      QUORATE_CERT_KEY: join(certs, "root.key"),
    };
    return quorate(args, { env });
  }

  #compose(name: string, ...args: readonly string[]): void {
    const [program = "", ...first] = compose ?? [];
    const project = ["--project-name", `quorate-test-host-${name}`];
    const cwd = join(this.#folder, name);
    execFileSync(program, [...first, ...project, ...args], { cwd, stdio: "pipe" });
  }

  remove(): void {
    for (const name of NAMES) this.#compose(name, "down", "--volumes");
    rmSync(this.#folder, { recursive: true });
  }
}
