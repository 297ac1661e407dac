/** "Replace a CA" in docs/SECURITY.md, on three nodes that require certificates. */
import { delimiter, dirname, join } from "node:path";
import { expect, test } from "vitest";
import { serve } from "../support/cluster.ts";
import { cleanEnv, type NodeProcess, PROGRAM } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { eventually, until } from "../support/until.ts";
import { blocksOf, sectionOf, textOf } from "./manual.ts";
import { Shell } from "./shell.ts";

const NAMES = ["n1", "n2", "n3"];
const section = sectionOf(textOf("docs/SECURITY.md"), "Replace a CA").replace(/^ {3}/gm, "");

const ALL_REFUSE = {
  output: "quorate: CERTIFICATE_REFUSED: the client's certificate was signed by an untrusted CA",
  code: 3,
};
const SOME_UNTRUSTED = { output: expect.stringContaining("untrusted CA"), code: 6 };

/** The production setup of Getting started. The folder `n1` stands for /etc/quorate on n1. */
const SETUP = `quorate() { node '${PROGRAM}' "$@"; }
  scp() {
    local to=\${!#}; to=\${to/root@10.0.0./n}
    cp "\${@:1:$#-1}" "\${to/:\\/etc\\/quorate/}"
  }
  quorate certs create n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 root &&
  for n in n1 n2 n3; do mkdir $n && cp certs/ca.crt certs/$n.crt certs/$n.key $n; done
  export QUORATE_CACERT=certs/ca.crt QUORATE_CERT=certs/root.crt QUORATE_CERT_KEY=certs/root.key`;

/** The nodes, and the terminal of their operator. */
class Site {
  readonly #folder = temporaryFolder();
  readonly #nodes: NodeProcess[] = [];
  readonly #clients: string[];
  readonly #peers: string[];
  readonly shell: Shell;

  constructor(ports: number[]) {
    const addresses = ports.map((port) => `127.0.0.1:${port}`);
    [this.#clients, this.#peers] = [addresses.slice(0, 3), addresses.slice(3)];
    this.shell = new Shell(this.#folder, {
      ...cleanEnv(),
      PATH: [dirname(process.execPath), process.env["PATH"]].join(delimiter),
      QUORATE_ENDPOINTS: this.#clients.map((address) => `https://${address}`).join(),
    });
  }

  start(at: number): void {
    const name = NAMES[at];
    const file = (path: string) => join(this.#folder, name, path);
    const tls = ["", "peer-"].flatMap((port) => [
      [`${port}cert-file`, file(`${name}.crt`)],
      [`${port}key-file`, file(`${name}.key`)],
      [`${port}trusted-ca-file`, file("ca.crt")],
    ]);
    this.#nodes[at] = serve({
      name,
      "data-dir": file("data"),
      "client-listen": this.#clients[at],
      "peer-listen": this.#peers[at],
      "initial-cluster": NAMES.map((each, n) => `${each}=https://${this.#peers[n]}`).join(),
      "client-cert-auth": "true",
      ...Object.fromEntries(tls),
    });
  }

  async restart(at: number): Promise<void> {
    await this.#nodes[at].kill();
    this.start(at);
    await this.ready();
  }

  async ready(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.waitForLog(/ready to serve/)));
  }

  async succeed(command: string): Promise<void> {
    const { output, code } = await this.shell.type(command);
    expect(code, `${command}\n${output}`).toBe(0);
  }

  /** Runs a command that copies files, and waits until both ports of `count` nodes use them. */
  async copy(command: string, count = NAMES.length): Promise<void> {
    const reloads = () => {
      const lines = this.#nodes.flatMap((node) => node.messages("info"));
      return lines.filter((line) => line.startsWith("reloaded ")).length;
    };
    const expected = reloads() + 2 * count;
    await this.succeed(command);
    await until("the nodes reload their files", () => reloads() >= expected);
  }

  /** On a busy machine, a write can fail because of an election. */
  async writeAtEachNode(): Promise<void> {
    for (const address of this.#clients) {
      await eventually(() => this.succeed(`quorate put key value -e https://${address}`));
    }
  }

  /** Connects to the peer port of n1 with the old certificate of n2, and awaits the refusal. */
  async expectOldPeerRefused(): Promise<void> {
    const old = "--cert certs/n2.crt --key certs/n2.key";
    await this.shell.type(`quorate status ${old} -e https://${this.#peers[0]}`);
    await this.#nodes[0].waitForLog(/^refused: .* at --peer-listen: .*untrusted CA/);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.kill()));
    await this.shell[Symbol.asyncDispose]();
  }
}

test("a running cluster moves to a new CA, and then refuses the old one", async () => {
  const [create, [trustBoth, acceptsNew], [replace, presentsNew], [drop, works, usesOld]] =
    blocksOf(section, "sh").map((block) => block.split("\n"));
  await using site = new Site(await freePorts(6));
  await site.succeed(SETUP);
  for (const at of NAMES.keys()) site.start(at);
  await site.succeed(create.join(" && "));
  await site.ready();

  // Each check fails before its step.
  expect(await site.shell.type(acceptsNew)).toEqual(ALL_REFUSE);
  await site.copy(trustBoth);
  await site.succeed(acceptsNew);
  await site.writeAtEachNode();

  await site.succeed(
    "export QUORATE_CACERT=both.crt QUORATE_CERT=new/root.crt QUORATE_CERT_KEY=new/root.key",
  );
  // A node restarts with a new certificate, while its peers still have old ones.
  await site.copy(replace.replace("1 2 3", "1"), 1);
  expect(await site.shell.type(presentsNew)).toEqual(SOME_UNTRUSTED);
  await site.restart(0);
  await site.writeAtEachNode();
  await site.copy(replace.replace("1 2 3", "2 3"), 2);
  await site.succeed(presentsNew);
  await site.writeAtEachNode();

  await site.succeed(usesOld);
  await site.copy(drop);
  await site.succeed(works);
  expect(await site.shell.type(usesOld)).toEqual(ALL_REFUSE);
  await site.succeed("export QUORATE_CACERT=new/ca.crt");
  await site.expectOldPeerRefused();
  await site.writeAtEachNode();

  // Only new connections show that the peer ports, too, have moved to the new CA.
  await site.restart(0);
  await site.writeAtEachNode();
});
