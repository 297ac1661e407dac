/**
 * The cluster at 10.0.0.x that the procedures of the manual use, as real processes on loopback.
 *
 * `console` blocks are typed into a shell, and must print what the page shows. `text` blocks must
 * appear in the log of a node. `sh` blocks set variables, or start or restart a node.
 */
import { execFileSync } from "node:child_process";
import { realpathSync, rmSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { expect } from "vitest";
import about from "../../package.json" with { type: "json" };
import { cleanEnv, NodeProcess, PROGRAM } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { eventually } from "../support/until.ts";
import { stepsOf, withoutTimes } from "./manual.ts";
import { Shell } from "./shell.ts";

/** The release that an upgrade starts from. The default is the current program. */
export const OLDER_PROGRAM = process.env["TEST_OTHER_PROGRAM"] ?? PROGRAM;

const FOUNDERS = [1, 2, 3];
/** A reader repeats these commands until the cluster has settled. */
const REPEATED = /^quorate (member list|top) /;

/** Hides what depends on the leader or on timing, and the widths of columns. */
function masked(text: string): string {
  return withoutTimes(text)
    .replace(/ +/g, " ")
    .replace(/^quorate: waiting for .*\n/gm, "")
    .replace(/ (?:yes|no) (\d+) [\d.]+ m?s ago /g, " <leads> $1 <contact> ")
    .replace(/(\n(…|\d+ \d+ (command|config|noop)\b.*))+/, "\n<entries>")
    .replace(/^snapshot-.*/m, "<snapshot>")
    .replace(/\b([0-9a-f]{16}|[0-9a-f]{24})\b/g, "<id>")
    .replace(/from n\d: \d+ B/, "from <node>: <size>")
    .replace(/revision \d{10,}/, "revision <after a jump>")
    .replace(/(entry |term |"index":|"bytes":)\d+/g, "$1<number>");
}

export class ExampleCluster {
  readonly #folder = realpathSync(temporaryFolder());
  readonly #nodes = new Map<string, { process: NodeProcess; flags: string[] }>();
  readonly #ports: number[];
  readonly #olderVersion: string;
  readonly #shell: Shell;

  private constructor(ports: number[]) {
    this.#ports = ports;
    const version = execFileSync(process.execPath, [OLDER_PROGRAM, "--version"]).toString();
    [this.#olderVersion] = /\d+\.\d+\.\S+/.exec(version);
    const PATH = [dirname(process.execPath), process.env["PATH"]].join(delimiter);
    this.#shell = new Shell(this.#folder, { ...cleanEnv(), PATH });
  }

  /** Sets the variables of the page's introduction, and starts n1 to n3 with one key. */
  static async start(page: string, program = PROGRAM): Promise<ExampleCluster> {
    const cluster = new ExampleCluster(await freePorts(8));
    try {
      await cluster.#found(page, program);
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      throw error;
    }
    return cluster;
  }

  async #found(page: string, program: string): Promise<void> {
    await this.#shell.type(`quorate() { node '${PROGRAM}' "$@"; }`);
    await this.follow(/^```sh\n.*?^```$/ms.exec(page)[0]);
    const founders = FOUNDERS.map((n) => `n${n}=http://10.0.0.${n}:5001`).join();
    for (const n of FOUNDERS) {
      const flags = `--insecure --name n${n} --data-dir /data/n${n} --initial-cluster ${founders}
        --client-listen 10.0.0.${n}:4001 --peer-listen 10.0.0.${n}:5001`;
      this.#serve(this.#adapted(flags).split(/\s+/), program);
    }
    await this.#succeed("quorate put app/color blue");
    // A linearizable read proves that the node has the key on its disk.
    for (const n of FOUNDERS) await this.#succeed(`quorate get app/color -e 10.0.0.${n}:4001`);
  }

  /** Follows the code blocks of a part of a page, and returns all that its commands printed. */
  async follow(text: string): Promise<string> {
    const blocks = [...text.matchAll(/^```(\w+)\n(.*?)\n```$/gms)];
    expect(blocks).not.toEqual([]);
    const printed = [];
    for (const [, language, block] of blocks) {
      if (language === "sh") await this.#act(block);
      else if (language === "text") await this.#awaitLog(block.split("\n"));
      else for (const step of stepsOf(block)) printed.push(await this.#check(step));
    }
    return printed.join("\n");
  }

  async stop(name: string): Promise<void> {
    const { process } = this.#nodes.get(name);
    process.signal("SIGTERM");
    await process.exited;
  }

  /** Kills the nodes, and deletes their data directories. */
  async destroy(...names: string[]): Promise<void> {
    await Promise.all(names.map((name) => this.#nodes.get(name).process.kill()));
    for (const name of names) rmSync(join(this.#folder, name), { recursive: true });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#nodes.values()].map(({ process }) => process.kill()));
    await this.#shell[Symbol.asyncDispose]();
  }

  /** Replaces the page's addresses, directories and older version by the real ones. */
  #adapted(text: string): string {
    const portOf = (node: string, kind: string) => this.#ports[2 * (+node - 1) + (+kind - 4)];
    return text
      .replace(/10\.0\.0\.(\d):([45])001/g, (_, node, kind) => `127.0.0.1:${portOf(node, kind)}`)
      .replace(/(?<= )0\.\d+\.\d+$/gm, (it) => (it === about.version ? it : this.#olderVersion))
      .replaceAll("/data/", `${this.#folder}/`);
  }

  async #act(block: string): Promise<void> {
    const [, restarted] = /^sudo .* # on (n\d)$/.exec(block) ?? [];
    if (restarted !== undefined) {
      // Stands for a restart by systemd, which an installation of the package also causes.
      await this.stop(restarted);
      const program = block.includes("--allow-downgrades") ? OLDER_PROGRAM : PROGRAM;
      this.#serve(this.#nodes.get(restarted).flags, program);
    } else if (block.startsWith("quorate serve ")) {
      const flags = await this.#succeed(block.replace("quorate serve", "printf '%s\\n'"));
      this.#serve(flags.split("\n"), PROGRAM);
    } else await this.#succeed(block);
  }

  #serve(flags: string[], program: string): void {
    const process = new NodeProcess(["serve", ...flags], { program });
    this.#nodes.set(flags[flags.indexOf("--name") + 1], { process, flags });
  }

  /** On a busy machine, a command can fail because of an election. */
  #succeed(command: string): Promise<string> {
    return eventually(async () => {
      const { output, code } = await this.#shell.type(this.#adapted(command));
      expect(code, `${command}\n${output}`).toBe(0);
      return output;
    });
  }

  #check({ command, output }: { command: string; output: string }): Promise<string> {
    // At a terminal, tables are the default.
    const typed = /^quorate [^|]*$/.test(command) ? `${command} --output table` : command;
    const compare = async () => {
      const actual = await this.#succeed(typed);
      expect(masked(actual), command).toBe(masked(this.#adapted(output)));
      return actual;
    };
    return REPEATED.test(typed) ? eventually(compare) : compare();
  }

  #awaitLog(lines: string[]): Promise<void> {
    return eventually(() => {
      const logged = [...this.#nodes.values()].flatMap(({ process }) => process.lines);
      const texts = logged.map(({ level, msg }) => masked(`${level.toUpperCase()}: ${msg}`));
      expect(texts).toEqual(expect.arrayContaining(lines.map(masked)));
    });
  }
}
