/** Each file of a data directory, damaged, empty or missing: the start, and the way out. */
import { execFile } from "node:child_process";
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../../src/client/index.ts";
import { quorate } from "../../cli/run.ts";
import { Cluster, serve, temporaryDirectory } from "../../support/cluster.ts";
import { cleanEnv, NodeProcess, PROGRAM } from "../../support/node-process.ts";
import { freePorts } from "../../support/ports.ts";
import { until } from "../../support/until.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

type Command = "serve" | "etcd";
type Harm = "damaged" | "empty" | "missing";
/** Whether the start refuses, and how many of the 50 keys the node has in the end. */
type Outcome = readonly ["starts" | "refuses", number];
type Row = readonly [files: string, damaged: Outcome, empty: Outcome, missing: Outcome];

const HARMLESS: Outcome = ["starts", 50];
const NO_LOSS: Outcome = ["refuses", 50];
const harmless = (files: string): Row => [files, HARMLESS, HARMLESS, HARMLESS];

/** Each of the five segments has ten keys. The snapshots have the first 5 and the first 25. */
const SHARED: readonly Row[] = [
  ["wal-4", ["refuses", 32], ["refuses", 30], ["refuses", 30]],
  ["identity.json", NO_LOSS, NO_LOSS, NO_LOSS],
];
const ROWS: Readonly<Record<Command, readonly Row[]>> = {
  serve: [
    ...SHARED,
    ["wal-1", NO_LOSS, NO_LOSS, HARMLESS],
    ["wal-3", NO_LOSS, ["refuses", 25], ["refuses", 25]],
    ["wal-5", ["refuses", 42], ["refuses", 40], ["refuses", 40]],
    harmless("older snapshot"),
    harmless("newer snapshot"),
    harmless("peers.json, reserve, origin.txt, joining.txt, allow-insecure, identity.json.tmp"),
  ],
  etcd: [...SHARED, harmless("etcd-swap.json, ../snap/db/README")],
};

const keyOf = (at: number): string => `key/${String(at).padStart(2, "0")}`;

/** Starts a lone node, and waits until it is ready or has exited. */
async function start(command: Command, dataDir: string) {
  const [url = "", peerUrl = ""] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const [client, peer] = [new URL(url).host, new URL(peerUrl).host];
  const etcdFlags = [
    ["--name", "lone.example", "--data-dir", dataDir, "--listen-peer-urls", peerUrl],
    ["--listen-client-urls", url, "--advertise-client-urls", url],
    ["--log-outputs", "stdout"],
  ].flat();
  const node =
    command === "serve"
      ? serve({ name: "n1", "data-dir": dataDir, "client-listen": client, "peer-listen": peer })
      : new NodeProcess(["etcd", ...etcdFlags]);
  const isReady = () =>
    fetch(`${url}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );
  await until("the node is ready or exits", async () => node.exit !== null || (await isReady()));
  return { node, url };
}

/** Writes the 50 keys, and returns the last revision. */
async function fill(command: Command, dataDir: string): Promise<number> {
  let revision = 0;
  for (let first = 0; first < 50; first += 10) {
    const { node, url } = await start(command, dataDir);
    const client = new QuorateClient({ endpoints: [url] });
    for (let at = first; at < first + 10; at++) {
      ({ revision } = await client.put(keyOf(at), "value"));
      if (at === 4 || at === 24) await fetch(`${url}/v1/admin/snapshot`, { method: "POST" });
    }
    await client.close();
    await node.kill();
  }
  return revision;
}

function pathOf(directory: string, file: string): string {
  const snapshots = readdirSync(directory).filter((name) => name.endsWith(".snap"));
  const segment = file.replace(/^wal-(\d)$/, "wal-000000000000000$1.log");
  const name = file.endsWith("snapshot") ? snapshots.at(file.startsWith("older") ? 0 : 1) : segment;
  return join(directory, name as string);
}

/** In a segment, the damage hits the third key. Returns the new content, or null. */
function harm(path: string, how: Harm): Buffer | null {
  const bytes = existsSync(path) ? readFileSync(path) : Buffer.from("anything");
  const at = /key\/\d2/.exec(bytes.toString("latin1"))?.index ?? bytes.length >> 1;
  rmSync(path, { force: true });
  if (how === "missing") return null;
  const content = how === "empty" ? Buffer.alloc(0) : bytes.fill(0xff, at, at + 1);
  writeFileSync(path, content);
  return content;
}

const refusalOf = (node: NodeProcess): string => node.messages("fatal").join();

/** Pastes the command at the end of a message into a shell. */
function runAdvised(message: string) {
  expect(message).toContain("quorate recover");
  const advised = message.slice(message.indexOf("quorate recover"));
  const script = `quorate() { "$NODE" "$PROGRAM" "$@"; }; ${advised}`;
  const env = { ...cleanEnv(), NODE: process.execPath, PROGRAM };
  return promisify(execFile)("sh", ["-c", script], { env });
}

describe.each(["serve", "etcd"] as const)("a lone node of quorate %s", (command) => {
  const original = temporaryDirectory();
  let seenRevision = 0;
  beforeAll(async () => void (seenRevision = await fill(command, original)));
  afterAll(() => rmSync(original, { recursive: true }));

  function copy(): { dataDir: string; directory: string } {
    const dataDir = join(temporaryFolder(), "the node's $data");
    cpSync(original, dataDir, { recursive: true });
    return { dataDir, directory: command === "serve" ? dataDir : join(dataDir, "member/quorate") };
  }

  async function expectKeys(running: Awaited<ReturnType<typeof start>>, count: number) {
    onTestFinished(() => running.node.kill());
    expect(refusalOf(running.node)).toBe("");
    const client = new QuorateClient({ endpoints: [running.url] });
    onTestFinished(() => client.close());
    expect(await client.count({ prefix: "key/" })).toBe(count);
    expect(await client.get(keyOf(count - 1))).not.toBeNull();
    return (await client.put("new", "works")).revision;
  }

  const cases = ROWS[command].flatMap(([file, ...outcomes]) =>
    (["damaged", "empty", "missing"] as const).map((how, at) => {
      return [file, how, ...(outcomes[at] as Outcome)] as const;
    }),
  );

  test.each(cases)("with %s %s, it %s and keeps %i keys", async (files, how, outcome, count) => {
    const { dataDir, directory } = copy();
    const paths = files.split(", ").map((file) => pathOf(directory, file));
    const [content] = paths.map((path) => harm(path, how));
    const first = await start(command, dataDir);
    if (outcome === "starts") {
      await expectKeys(first, count);
      return;
    }
    onTestFinished(() => first.node.kill());
    expect(first.node.exit?.code).toBe(1);
    const { stderr } = await runAdvised(refusalOf(first.node));
    const isEndReadable = count < 50 && count !== 40;
    const dropped = isEndReadable ? /Dropping entries \d+ to \d+/ : /Dropping any later entries/;
    expect(stderr).toMatch(dropped);
    expect(stderr.includes(keyOf(49))).toBe(isEndReadable);
    expect(stderr).not.toContain(keyOf(count - 1));
    if (content) expect(readFileSync(`${paths[0]}.damaged`).equals(content)).toBe(true);
    expect(await expectKeys(await start(command, dataDir), count)).toBeGreaterThan(seenRevision);
  });

  test("a snapshot that is ahead of the log reveals that the last segments are lost", async () => {
    const { dataDir, directory } = copy();
    for (const file of ["wal-3", "wal-4", "wal-5"]) harm(pathOf(directory, file), "missing");
    const { node } = await start(command, dataDir);
    await node.kill();
    expect((await runAdvised(refusalOf(node))).stderr).toContain("the end of the log is missing");
    expect(await expectKeys(await start(command, dataDir), 25)).toBeGreaterThan(seenRevision);
  });

  if (command === "etcd") {
    test.each(["damaged", "empty"] as const)(
      "with layout.json %s, its advice works",
      async (how) => {
        const { dataDir, directory } = copy();
        harm(join(directory, "layout.json"), how);
        const { node } = await start(command, dataDir);
        expect(refusalOf(node)).toContain("layout.json is damaged: remove it, and start again");
        harm(join(directory, "layout.json"), "missing");
        await expectKeys(await start(command, dataDir), 50);
      },
    );
  }
});

test.each(["empty", "missing"] as const)("a node whose only segment is %s refuses", async (how) => {
  const dataDir = temporaryFolder();
  await (await start("serve", dataDir)).node.kill();
  harm(pathOf(dataDir, "wal-1"), how);
  const { node } = await start("serve", dataDir);
  await node.kill();
  expect((await runAdvised(refusalOf(node))).stderr).toContain("Keeping NOTHING");
  const again = await start("serve", dataDir);
  onTestFinished(() => again.node.kill());
  expect(await quorate(["put", "key", "value", "-e", again.url])).toMatchObject({ code: 0 });
});

test.each([
  [2, "wal-1", "empty"],
  [2, "identity.json", "empty"],
  [3, "identity.json", "missing"],
] as const)("one of %i members with %s %s is told to rebuild", async (size, file, how) => {
  await using cluster = await Cluster.start({ size });
  const member = cluster.member("n1");
  await quorate(["put", "key", "value", "-e", member.url]);
  await member.kill();
  harm(pathOf(member.dataDir, file), how);
  await member.start().exited;
  expect(refusalOf(member.process)).toMatch(/To rebuild this node, .* an empty --data-dir/);
  const flags = ["--name", "n1", "--data-dir", member.dataDir, "--i-accept-data-loss"];
  const refused = await quorate(["recover", ...flags]);
  expect(refused).toMatchObject({ code: 3, stderr: expect.stringContaining("To rebuild") });
  const advised = /--before-entry \d+/.exec(refused.stderr)?.[0].split(" ") ?? [];
  expect(await quorate(["recover", ...flags, ...advised])).toMatchObject({ code: 0 });
  member.start({}, ["initial-cluster"]);
  await until("the node is ready on its own", () => member.isReady());
});

test("a node that is now alone keeps its log, although its flags name three founders", async () => {
  await using cluster = await Cluster.start();
  const member = cluster.member("n1");
  await Promise.all(cluster.members.map((each) => each.kill()));
  await quorate(["recover", "--name", "n1", "--data-dir", member.dataDir, "--i-accept-data-loss"]);
  harm(join(member.dataDir, "identity.json"), "empty");
  await member.start().exited;
  expect(refusalOf(member.process)).toMatch(
    /^identity.json is damaged.* quorate recover --name n1/,
  );
  expect(readdirSync(member.dataDir).join()).not.toContain(".damaged");
});

test("a member that has only peers.json left does not found a new cluster", async () => {
  await using cluster = await Cluster.start({ size: 1 });
  const member = cluster.member("n1");
  await quorate(["put", "key", "value", "-e", member.url]);
  (await cluster.createJoiner("n2")).start();
  await until("n1 has saved its peer", () => existsSync(join(member.dataDir, "peers.json")));
  await member.kill();
  const lost = readdirSync(member.dataDir).filter((name) => name !== "peers.json");
  for (const name of lost) rmSync(join(member.dataDir, name), { recursive: true });
  for (const without of [[], ["initial-cluster"]]) {
    const node = member.start({}, without);
    await until("the node is ready or exits", async () => node.exit ?? (await member.isReady()));
    expect(refusalOf(node)).toMatch(/^identity.json is missing.* To rebuild .* restore a backup$/);
  }
});
