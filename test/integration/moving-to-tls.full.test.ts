/** Enables and then disables TLS and authentication by rolling restarts, under write load. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { Certificates } from "../support/certificates.ts";
import { call } from "../support/client.ts";
import { Cluster, type Member, type Settings } from "../support/cluster.ts";
import { until } from "../support/until.ts";
import { Writers } from "../support/writers.ts";

let cluster: Cluster;
let certificates: Certificates;

beforeAll(async () => {
  cluster = await Cluster.start();
  certificates = await Certificates.make(join(cluster.folder, "certs"), ["n1", "n2", "n3"]);
});

afterAll(() => cluster[Symbol.asyncDispose]());

/** Uses `localhost`, because the certificates contain no IP addresses. */
function secured(url: string): string {
  return url.replace("http://127.0.0.1", "https://localhost");
}

/** Writes through the client library, which retries while a node restarts. */
function startWriter(scheme: "http" | "https", prefix: string): Writers {
  const endpoints = cluster.members.map(({ url }) => (scheme === "http" ? url : secured(url)));
  const files = scheme === "https" ? certificates.identity("alice") : {};
  const client = new QuorateClient({ endpoints, timeoutMs: 60_000, ...files });
  onTestFinished(() => client.close());
  return new Writers(({ key }) => client.put(key, key), 1, { prefix, pauseMs: 10 });
}

/** Stops the writer, and asserts that no write failed or was lost. */
async function stopAndVerify(writer: Writers): Promise<void> {
  await writer.stop();
  expect(writer.acknowledged.length).toBeGreaterThan(10);
  expect(await writer.missing(cluster.member("n1"))).toEqual([]);
}

const ALLOW_PLAIN: Settings = { "allow-plain": "true" };

/** The flags of one step, for one node. */
type Step = (node: Member) => Settings;

const withFiles: Step = ({ name }) => {
  return { ...certificates.forClients(name), ...certificates.forPeers(name) };
};

/** The `--initial-cluster` flag with this URL scheme. */
function initialClusterFlag(scheme: "http" | "https"): Settings {
  return { "initial-cluster": cluster.initialCluster.replaceAll("http:", `${scheme}:`) };
}

/** Restarts one node after the other with these flags. */
async function rollingRestart(
  step: Step,
  nodes: readonly Member[] = cluster.members,
): Promise<void> {
  for (const node of nodes) {
    expect(await node.stop()).toEqual({ code: 0, signal: null });
    const settings = step(node);
    const process = node.start(settings);
    await until(`${node.name} is ready`, () => node.isReady());
    const { "initial-cluster": list } = settings;
    if (list !== undefined) await waitForPeerUrl(node, String(list));
    expect(process.messages("fatal")).toEqual([]);
  }
}

/** Waits until the configuration has the URL of the node. */
async function waitForPeerUrl(node: Member, list: string): Promise<void> {
  const url = list.split(",").find((part) => part.startsWith(`${node.name}=`));
  const endpoints = [secured(node.url)];
  const client = new QuorateClient({ endpoints, ...certificates.identity("alice") });
  await until(`the others know ${url}`, async () => {
    const { members } = await client.cluster.status();
    return members.some(({ name, peerUrl }) => `${name}=${peerUrl}` === url);
  });
  await client.close();
}

/** Runs `work` as root. The password takes precedence over the client certificate. */
async function asRoot(work: (client: QuorateClient) => Promise<unknown>): Promise<void> {
  const endpoints = cluster.members.map(({ url }) => secured(url));
  const root = { user: "root", password: "a long one", ...certificates.identity("alice") };
  const client = new QuorateClient({ endpoints, timeoutMs: 60_000, ...root });
  await work(client);
  await client.close();
}

test("no request fails while TLS and authentication are enabled and disabled", async () => {
  const plain = startWriter("http", "plain/");
  await rollingRestart((node) => ({ ...withFiles(node), ...ALLOW_PLAIN }));
  const secure = startWriter("https", "secure/");
  await rollingRestart((node) => ({
    ...withFiles(node),
    ...ALLOW_PLAIN,
    ...initialClusterFlag("https"),
  }));
  await stopAndVerify(plain);
  // The writer always presents Alice's certificate, which authenticates it from now on.
  await asRoot(async ({ users }) => {
    const permissions = [{ right: "readwrite", prefix: "secure/" }] as const;
    await users.putRole({ name: "writer", permissions });
    await users.put("alice", { roles: ["writer"] });
    await users.enable("a long one");
  });
  // Restarting one node is enough to test the last step.
  const first = cluster.member("n1");
  await rollingRestart((node) => ({ ...withFiles(node), ...initialClusterFlag("https") }), [first]);
  const refused = await fetch(`${first.url}/version`);
  expect(await refused.json()).toMatchObject({ code: "TLS_REQUIRED" });

  const anonymous = await call(`${cluster.member("n2").url}/keys/https/`);
  expect(anonymous.body).toMatchObject({ code: "AUTH_REQUIRED" });
  await asRoot(({ users }) => users.disable());
  await rollingRestart((node) => ({
    ...withFiles(node),
    ...ALLOW_PLAIN,
    ...initialClusterFlag("http"),
  }));
  await stopAndVerify(secure);
  const again = startWriter("http", "again/");
  await rollingRestart(() => ({}));
  await stopAndVerify(again);
});
