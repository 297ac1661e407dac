/** A copy of the checkout without node_modules, with its own Compose project and ports. */
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "../dev/make-run.ts";
import { textOf } from "../docs/manual.ts";
import { compose } from "./hosts.ts";

export class Checkout {
  readonly folder = mkdtempSync(join(tmpdir(), "My Checkout-"));
  readonly project = `quorate-test-${randomBytes(4).toString("hex")}`;
  readonly clientPort: number;

  constructor(clientPort: number) {
    this.clientPort = clientPort;
    const files = readdirSync(ROOT, { withFileTypes: true }).filter((entry) => entry.isFile());
    const paths = [...files.map(({ name }) => name), "src", "dev", "deploy", "docs/openapi.json"];
    for (const path of paths) {
      cpSync(join(ROOT, path), join(this.folder, path), { recursive: true });
    }
    // The developer's own cluster must stay untouched.
    const settings = textOf(".env").replace(/(?<=^COMPOSE_PROJECT_NAME=).*/gm, this.project);
    if (!settings.includes(this.project)) throw new Error(".env does not name the project");
    writeFileSync(join(this.folder, ".env"), settings);
  }

  /** Runs a command of the manual on this cluster's ports. Rejects if it fails. */
  async run(command: string): Promise<string> {
    const portOf = (node: number) => String(this.clientPort + node - 1);
    const isKept = (name: string) => !/^(COMPOSE_|MAKE|DIR$|NODE$)/.test(name);
    const env = Object.fromEntries([
      ...Object.entries(process.env).filter(([name]) => isKept(name)),
      ["CLIENT_PORT", portOf(1)],
      ...[2, 3, 4, 5].map((node) => [`CLIENT_PORT_${node}`, portOf(node)]),
    ]);
    const script = command
      .replace(/\b400([1-5])\b/g, (_, node) => portOf(Number(node)))
      .replaceAll("docker compose", compose.join(" "));
    const { stdout } = await promisify(execFile)("bash", ["-ec", script], {
      cwd: this.folder,
      env,
    });
    return stdout.trim();
  }

  /** Returns the output even if the command fails. */
  outputOf(command: string): Promise<string> {
    return this.run(command).catch((error) => error.stdout.trim());
  }

  async remove(): Promise<void> {
    const files = "--file docker-compose.yml --file docker-compose.grow.yml";
    await this.run(`docker compose ${files} down --volumes --rmi local --timeout 1`);
    rmSync(this.folder, { recursive: true, force: true });
  }
}
