/** The recipes of docs/KUBERNETES.md, against real nodes. */
import { execFile, spawnSync } from "node:child_process";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { QuorateClient } from "../../src/client/index.ts";
import { PROGRAM } from "../cli/run.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { Cluster } from "../support/cluster.ts";
import { blocksOf, sectionOf, textOf } from "./manual.ts";

const page = textOf("docs/KUBERNETES.md").replace(/^ {3}/gm, "");
const hasHelm = spawnSync("helm", ["version"]).error === undefined;

async function bash(script: string, cwd?: string): Promise<string> {
  return (await promisify(execFile)("bash", ["-ec", script], { cwd })).stdout;
}

test("every kubectl delete names its objects", () => {
  const commands = page.replaceAll("\\\n", "").match(/kubectl delete [^`\n]*/g);
  expect(commands.length).toBeGreaterThan(4);
  expect(commands.filter((each) => / (-l|--selector|--all)/.test(each))).toEqual([]);
});

test.each(["ingress", "specs", "issuers", "pods"])(
  "the undo of the namespace %s leaves all others as they are",
  async (name) => {
    await using cluster = await Cluster.start({ size: 1 });
    const { url } = cluster.member("n1");
    const client = new QuorateClient({ endpoints: [url], timeoutMs: 60_000 });
    onTestFinished(() => client.close());
    const kinds = ["ingress", "services/specs", "example.org/issuers"];
    const own = [`namespaces/${name}`, ...kinds.map((kind) => `${kind}/${name}/web`)];
    const others = [
      `namespaces/${name}2`,
      `pods/${name}/web`,
      `cluster.example.org/${name}/web`,
      ...kinds.map((kind) => `${kind}/bank/${name}`),
    ];
    const putAll = (value: string) =>
      client.txn({
        success: [...own, ...others].map((key) => ({ put: { key: `/registry/${key}`, value } })),
      });
    const { revision } = await putAll("before");
    await putAll("after");
    const block = blocksOf(sectionOf(page, "A Kubernetes namespace"), "sh")[2];
    await bash(`quorate() { '${process.execPath}' '${PROGRAM}' -e ${url} "$@" --yes; }
    past="--to ${revision}"${block.split(/^past=.*/m)[1].replaceAll("shop", name)}`);
    const undone = (await client.list()).items.filter(({ value }) => value === "before");
    expect(undone.map(({ key }) => key.replace("/registry/", ""))).toEqual(own.toSorted());
  },
);

/** Runs the renewal's commands up to Kubernetes, and returns the arguments of each `roll_out`. */
async function renewalStages(folder: string): Promise<string[][]> {
  symlinkSync(join(import.meta.dirname, "../../deploy"), join(folder, "deploy"));
  writeFileSync(join(folder, "values.yaml"), blocksOf(sectionOf(page, "On Kubernetes"), "yaml")[0]);
  const chart = await bash("helm template kv deploy/helm/quorate -f values.yaml", folder);
  const secret = parseAllDocuments(chart).find((each) => each.get("kind") === "Secret");
  for (const [name, data] of Object.entries(secret.toJS().data))
    writeFileSync(join(folder, name), data, "base64");
  const [prepare, , ...steps] = blocksOf(sectionOf(page, "Renew the certificates"), "sh");
  const standIns = 'kubectl() { cat "$(basename "$5")"; }; roll_out() { echo "$@"; }';
  const printed = await bash([standIns, prepare, ...steps].join("\n"), folder);
  return printed
    .trim()
    .split("\n")
    .map((line) => line.split(" "));
}

test.skipIf(!hasHelm)(
  "every node takes writes at each step of a renewal of the CA",
  async () => {
    const folder = temporaryFolder();
    const stages = await renewalStages(folder);
    await using cluster = await Cluster.start({ stopped: true });
    const { members } = cluster;
    const secure = (url: string) => url.replace("http:", "https:");
    const start = (member, [from, ca]) => {
      const [cert, key] = [join(folder, from, "tls.crt"), join(folder, from, "tls.key")];
      member.start({
        "initial-cluster": members.map((each) => `${each.name}=${secure(each.peerUrl)}`).join(),
        "peer-url": secure(member.peerUrl),
        "cert-file": cert,
        "key-file": key,
        "peer-cert-file": cert,
        "peer-key-file": key,
        "peer-trusted-ca-file": join(folder, ca),
      });
    };
    const writeToEach = async (caFile: string) => {
      await cluster.ready();
      const ca = readFileSync(join(folder, caFile), "utf8");
      for (const { url } of members) {
        await using client = new QuorateClient({
          endpoints: [secure(url)],
          ca,
          timeoutMs: 60_000,
        });
        expect(await client.put("k", "v")).toHaveProperty("revision");
      }
    };
    for (const member of members) start(member, [".", "ca.crt"]);
    await writeToEach("ca.crt");
    for (const stage of stages) {
      for (const member of members) {
        await member.stop();
        start(member, stage);
        await writeToEach("both.crt");
      }
    }
    await writeToEach("new/ca.crt");
  },
  180_000,
);
