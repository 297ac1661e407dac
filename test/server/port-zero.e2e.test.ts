/** A test harness starts a lone node on port 0, and reads its URL from the log. */
import { expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { CliProcess } from "../cli/run.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const ANY_PORTS = ["--client-listen=127.0.0.1:0", "--peer-listen=127.0.0.1:0"];
const CHOSEN = /^http:\/\/127\.0\.0\.1:[1-9]\d*$/;

async function start(args: readonly string[], dataDir = temporaryFolder()) {
  const node = new CliProcess([...args, `--data-dir=${dataDir}`]);
  onTestFinished(() => node.kill());
  const readyLine = () => /^.*ready to serve.*\n/m.exec(node.stdout + node.stderr)?.[0] ?? null;
  const failed = node.ended.then(({ stdout, stderr }) => Promise.reject(Error(stdout + stderr)));
  const line = await Promise.race([until("the node is ready", readyLine), failed]);
  const url: string = JSON.parse(line).client_url;
  return { node, url };
}

test("a lone node advertises the ports that it chose, also after a restart", async () => {
  const dataDir = temporaryFolder();
  for (const count of [1, 2]) {
    const { node, url } = await start(["serve", ...ANY_PORTS], dataDir);
    expect(url).toMatch(CHOSEN);
    const client = new QuorateClient({ endpoints: [url], timeoutMs: 60_000 });
    expect((await client.increment("starts", 1)).value).toBe(count);
    const [member] = (await client.cluster.status()).members;
    expect(member).toMatchObject({ clientUrl: url, peerUrl: expect.stringMatching(CHOSEN) });
    await client.close();
    await node.kill();
  }
});

test("another node can join a node on port 0", async () => {
  const first = await start(["serve", ...ANY_PORTS]);
  const [client, peer] = await freePorts(2);
  const ports = [`--client-listen=127.0.0.1:${client}`, `--peer-listen=127.0.0.1:${peer}`];
  const second = await start(["serve", "--name=n2", `--join=${first.url}`, ...ports]);
  expect(second.url).toBe(`http://127.0.0.1:${client}`);
  expect((await fetch(`${second.url}/keys/color/`)).status).toBe(200);
});

test("the ready line has --client-url if that is set", async () => {
  const { url } = await start(["serve", ...ANY_PORTS, "--client-url=https://kv.example/n1"]);
  expect(url).toBe("https://kv.example/n1");
});

test("quorate etcd reports the port that it chose for an advertised port 0", async () => {
  const flags = [
    "listen-client-urls",
    "advertise-client-urls",
    "listen-peer-urls",
    "initial-advertise-peer-urls",
  ].map((flag) => `--${flag}=http://127.0.0.1:0`);
  const { url } = await start(["etcd", ...flags, "--initial-cluster=default=http://127.0.0.1:0"]);
  expect(url).toMatch(CHOSEN);
  expect((await fetch(`${url}/health`)).status).toBe(200);
});
