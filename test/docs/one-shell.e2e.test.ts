/** A reader types the README, and then Getting started, into one shell. */
import {
  chmodSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { delimiter, join } from "node:path";
import { expect, test } from "vitest";
import { PROGRAM } from "../cli/run.ts";
import { ROOT, threeFreePorts, toolMissing } from "../dev/make-run.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { until } from "../support/until.ts";
import { comparable, stepsOf, textOf } from "./manual.ts";
import { Shell } from "./shell.ts";

/** These blocks install something or need other machines: see test/docker and test/packaging. */
const OTHER_SUITES = /^(sudo|docker|npm) |https:\/\/10\./m;
/** production.e2e.test.ts follows the page from here. */
const PRODUCTION = "\n## Run a cluster on several machines\n";
const REVISIONS = ["create_revision", "mod_revision", "revision"];

/** The commands of a page in their order. A `text` block shows lines of the cluster's log. */
function stepsOfPage(path) {
  const [page] = textOf(path).split(PRODUCTION);
  const blocks = [...page.matchAll(/^```(\w+)\n(.*?)\n```/gms)];
  return blocks.flatMap(([, language, block]) => {
    if (language === "console") return stepsOf(block);
    if (language === "text") return block.split("\n").map((logged) => ({ logged }));
    if (OTHER_SUITES.test(block)) return [];
    const commands = block.replace(/ +# .*/g, "").split(/\n(?! |done$)/m);
    return commands.filter((command) => command !== "make test").map((command) => ({ command }));
  });
}

class Reader {
  readonly folder = join(temporaryFolder(), "My Checkout");
  readonly bin = temporaryFolder();
  readonly shell;
  readonly #ports;

  constructor(clientPort, peerPort) {
    this.#ports = { 4: clientPort, 5: peerPort };
    mkdirSync(this.folder);
    for (const name of ["Makefile", ".env", "src", "dev", "node_modules"]) {
      symlinkSync(join(ROOT, name), join(this.folder, name));
    }
    this.shell = new Shell(this.folder, {
      ...process.env,
      PATH: this.bin + delimiter + process.env["PATH"],
      CLIENT_PORT: clientPort,
      PEER_PORT: peerPort,
      DIR: ".quorate",
      // Stands for the default endpoint.
      QUORATE_ENDPOINTS: `127.0.0.1:${clientPort}`,
    });
  }

  get log() {
    return readFileSync(join(this.folder, "run.log"), "utf8");
  }

  /** Uses this cluster's ports, never reinstalls packages, and starts no fourth node. */
  #adapted(text) {
    return text
      .replace(/\b([45])00([1-3])\b/g, (_, kind, node) => this.#ports[kind] + Number(node) - 1)
      .replace(/^(\w+=\w+ )?make /, "$&--assume-old=node_modules/.package-lock.json ")
      .replace(/^\.\/etcd .*/, "./etcd --version | grep '^etcd Version'");
  }

  type(command) {
    return this.shell.type(this.#adapted(command));
  }

  async follow(path, varying = []) {
    for (const step of stepsOfPage(path)) {
      if (step.logged !== undefined) await this.#awaitLog(step.logged);
      else if (step.command.endsWith("make run")) await this.#restartCluster(step.command);
      else await this.#run(step, varying);
    }
  }

  async #run({ command, output }, varying) {
    // The text asks for these two actions.
    if (command.startsWith("ln -s ")) this.#install();
    if (command.startsWith("mv .quorate ")) await this.shell.interruptJob();
    // At a terminal, tables are the default.
    const needsTable = output !== undefined && command.startsWith("quorate ");
    const result = await this.type(needsTable ? `${command} --output table` : command);
    if (output === undefined) {
      expect(result.code, `${command}\n${result.output}`).toBe(0);
    } else {
      const expected = comparable(this.#adapted(output), varying);
      expect(comparable(result.output, varying), command).toBe(expected);
    }
    if (command === "make start") await this.#awaitNodes();
  }

  #install() {
    chmodSync(PROGRAM, 0o755);
    symlinkSync(PROGRAM, join(this.bin, "quorate"));
  }

  async #restartCluster(command) {
    await this.shell.interruptJob();
    writeFileSync(join(this.folder, "run.log"), "");
    await this.type(`${command} >run.log 2>&1 &`);
    await this.#awaitLog("The cluster is ready");
    // The pages show n1 as the leader.
    const transfer = `curl -sf --json '{"target":"n1"}' http://127.0.0.1:4001/v1/cluster/leader`;
    await this.#repeat(transfer);
    await this.#awaitNodes();
  }

  #awaitNodes() {
    return this.#repeat("curl -sf --fail-early 'http://127.0.0.1:[4001-4003]/keys/any/'");
  }

  #repeat(command) {
    return until(command, async () => (await this.type(command)).code === 0, 60_000);
  }

  #awaitLog(line) {
    const withoutNumbers = (text) => text.replace(/\d+/g, "N");
    return expect.poll(() => withoutNumbers(this.log)).toContain(withoutNumbers(line));
  }
}

test.skipIf(toolMissing !== null)("the README and Getting started work in one shell", async () => {
  const reader = new Reader(await threeFreePorts(), await threeFreePorts());
  await using shell = reader.shell;
  await reader.follow("README.md");
  expect(realpathSync(join(reader.folder, "etcd"))).toBe(realpathSync(PROGRAM));
  await reader.follow("docs/GETTING-STARTED.md", REVISIONS);
  // The restored cluster has the keys of both pages.
  expect((await shell.type("quorate get app/color --raw")).output).toBe("green");
  expect((await shell.type("quorate get color --raw")).output).toBe("blue");
});

test.skipIf(toolMissing !== null)("a link named etcd also runs the checkout", async () => {
  await using shell = new Shell(temporaryFolder(), process.env);
  const { output } = await shell.type(`ln -s '${ROOT}/dev/bin/quorate' etcd && ./etcd --version`);
  expect(output).toMatch(/^etcd Version: /);
});
