/** The operator's machine in the recipe for production, and the addresses of the three nodes. */
import { randomInt } from "node:crypto";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { cleanEnv, PROGRAM } from "../../support/node-process.ts";
import { blocksOf, sectionOf, textOf } from "../manual.ts";
import { Shell } from "../shell.ts";

export const RECIPE = "Run a cluster on several machines";
/** It has characters that are special in a shell, and in the settings files. */
export const PASSWORD = 'a $long #"password"';

export interface Host {
  readonly name: string;
  readonly address: string;
  /** Stands for the node's machine. */
  readonly folder: string;
}

/** The steps that differ between the ways to install a node. */
export interface Installation {
  /** Starts the node for the first time. */
  install(host: Host): Promise<void>;
  /** Changes the settings as "Accept passwords and tokens" says, and restarts the node. */
  acceptPasswords(host: Host): Promise<void>;
  /** Stops the node, and deletes its data. */
  wipe(host: Host): Promise<void>;
  start(host: Host): Promise<void>;
}

export class Site {
  readonly folder = temporaryFolder();
  readonly hosts: readonly Host[];
  /** The environment of the operator's programs, with an empty home directory. */
  readonly env: NodeJS.ProcessEnv;
  /** Each site has its own loopback addresses, so that it can use the manual's ports. */
  readonly #network = `127.${randomInt(2, 255)}.${randomInt(255)}.`;
  readonly #shell: Shell;

  constructor() {
    this.hosts = [1, 2, 3].map((at) => {
      return { name: `n${at}`, address: this.#network + at, folder: temporaryFolder() };
    });
    const bin = join(this.folder, "bin");
    mkdirSync(bin);
    symlinkSync(process.execPath, join(bin, "node"));
    writeFileSync(join(bin, "quorate"), `#!/bin/sh\nexec node '${PROGRAM}' "$@"\n`, {
      mode: 0o755,
    });
    const inherited = Object.entries(cleanEnv()).filter(([name]) => !name.startsWith("XDG_"));
    const PATH = bin + delimiter + process.env["PATH"];
    this.env = { ...Object.fromEntries(inherited), HOME: this.folder, PATH };
    this.#shell = new Shell(this.folder, this.env);
    onTestFinished(() => this.#shell[Symbol.asyncDispose]());
  }

  get ca(): string {
    return readFileSync(join(this.folder, "certs", "ca.crt"), "utf8");
  }

  /** Replaces the manual's addresses and password. */
  adapted(text: string): string {
    return text
      .replaceAll("10.0.0.", this.#network)
      .replace("the password of root", () => PASSWORD);
  }

  /** The adapted code blocks of a section of Getting started. */
  blocks(title: string, language = "sh"): string[] {
    const section = sectionOf(textOf("docs/GETTING-STARTED.md"), title);
    return blocksOf(section, language).map((block) => this.adapted(block));
  }

  /** Types each line, and enters the password at its prompt. Returns the last line's output. */
  async run(commands: string): Promise<string> {
    let last = "";
    for (const command of commands.split("\n")) {
      const { code, output } = await this.#shell.type(`${command} <<< '${PASSWORD}'`);
      expect(code, `${command}\n${output}`).toBe(0);
      last = output;
    }
    return last;
  }
}

/** Changes the settings of n1 into those of another node. The list of members stays. */
export function settingsFor({ name, address }: Host, settings: string): string {
  const ownLine = (line: string): string => {
    return line.replace(/\bn1\b/, name).replace(/\b127\.\d+\.\d+\.1\b/, address);
  };
  const lines = settings.split("\n");
  return lines.map((line) => (line.includes("CLUSTER=") ? line : ownLine(line))).join("\n");
}

/** The files from `certs/` that a node's machine gets. */
export function certificateFilesOf({ name }: Host): string[] {
  return ["ca.crt", `${name}.crt`, `${name}.key`];
}
