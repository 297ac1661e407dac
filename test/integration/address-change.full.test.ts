/** Members restart at new addresses, singly or all at once, without losing data. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { call, get, put } from "../support/client.ts";
import { Cluster, ELECTION_MS, Member, type Settings } from "../support/cluster.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";
import { Writers } from "../support/writers.ts";

/** All tests share one cluster, and each continues from the previous addresses. */
let cluster: Cluster;
let written = 0;
/** The `--initial-cluster` value after the first move. */
let firstList = "";

beforeAll(async () => {
  cluster = await Cluster.start();
  await put(cluster.member("n1"), "k", "0");
});

afterAll(() => cluster[Symbol.asyncDispose]());

/** Returns the member with new ports, without starting it. */
async function withNewPorts(name: string, host = "127.0.0.1"): Promise<Member> {
  const [clientPort, peerPort] = await freePorts(2);
  return withAddress(name, `127.0.0.1:${clientPort}`, { "peer-url": `http://${host}:${peerPort}` });
}

/** Returns the member with this client address and the peer URL in `settings`. */
function withAddress(name: string, clientListen: string, settings: Settings): Member {
  const { port } = new URL(String(settings["peer-url"]));
  const all: Settings = {
    name,
    "data-dir": cluster.member(name).dataDir,
    "client-listen": clientListen,
    "peer-listen": `127.0.0.1:${port}`,
    "election-ms": ELECTION_MS,
    ...settings,
  };
  const { dataDir } = cluster.member(name);
  const url = `http://${clientListen}`;
  const place = new Member({ name, url, dataDir, proxy: null, settings: all });
  cluster.members.push(place);
  return place;
}

function listOf(places: readonly Member[]): string {
  return places.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
}

async function stopAll(): Promise<void> {
  await Promise.all(cluster.running.map((member) => member.stop()));
}

function three(): readonly Member[] {
  return ["n1", "n2", "n3"].map((name) => cluster.member(name));
}

/** Checks that all nodes are ready and agree on addresses and data, and writes a new value. */
async function expectConverged(): Promise<void> {
  await cluster.ready();
  const places = three();
  const leader = await cluster.leader();
  for (const place of places) {
    await until(`${place.name} knows all addresses`, async () => {
      const { body } = await call(`${place.url}/v1/cluster`);
      const members = body["members"] as { peer_url: string; client_url: string | null }[];
      const urls = members.map(({ peer_url, client_url }) => [peer_url, client_url]);
      const right = places.map(({ peerUrl, url }) => [peerUrl, url]);
      return body["changing"] === false && JSON.stringify(urls) === JSON.stringify(right);
    });
    expect(await get(place, "k")).toBe(String(written));
  }
  written += 1;
  await put(leader, "k", String(written));
  const { revision } = (await call(`${leader.url}/v1/admin/hash`)).body;
  const path = `/v1/admin/hash?revision=${String(revision)}`;
  const hashes = await Promise.all(places.map(async ({ url }) => (await call(url + path)).body));
  expect(hashes[0]?.["hash"]).toMatch(/^[0-9a-f]+$/);
  expect(new Set(hashes.map((body) => body["hash"])).size).toBe(1);
}

test("all members can change address at once if --initial-cluster is updated", async () => {
  await stopAll();
  const places = await Promise.all(["n1", "n2", "n3"].map((name) => withNewPorts(name)));
  const [n1] = places;
  const refused = n1?.start({ "initial-cluster": `n1=${n1.peerUrl},n8=http://h:1,n9=http://h:2` });
  expect((await refused?.exited)?.code).toBe(1);
  expect(refused?.messages("fatal")).toEqual([
    expect.stringMatching(/n1 belongs to another cluster \(\w+\): omit --initial-cluster, use/),
  ]);
  firstList = listOf(places);
  for (const place of places) place.start({ "initial-cluster": firstList });
  await expectConverged();
});

/** Transfers leadership to this member. */
async function lead(place: Member): Promise<void> {
  await until(`${place.name} leads`, async () => {
    const { status } = await call(`${place.url}/v1/cluster/leader`, {
      method: "POST",
      body: { target: place.name },
    });
    return status === 200 && (await cluster.leader()) === place;
  });
}

/** Moves n1, makes it the leader, and runs `work`. Then starts n2 at a new address too. */
async function moveTwo(work: (leader: Member) => Promise<unknown>): Promise<Member> {
  await Promise.all(["n1", "n2"].map((name) => cluster.member(name).stop()));
  const n1 = await withNewPorts("n1");
  n1.start();
  await until("n1 is ready", () => n1.isReady());
  // With n1 as the leader, n2 can become ready only by finding n1's new address.
  await lead(n1);
  await work(n1);
  const n2 = await withNewPorts("n2");
  n2.start();
  return n2;
}

test("two members that change address at once find each other through the third", async () => {
  await moveTwo(async () => {});
  await expectConverged();
});

test("an outdated --initial-cluster does not override newer addresses", async () => {
  await stopAll();
  for (const place of three()) {
    const own = `${place.name}=${place.peerUrl}`;
    const list = firstList.replace(new RegExp(`${place.name}=[^,]+`), own);
    place.start({ "initial-cluster": list });
  }
  await expectConverged();
});

test("two members swap their addresses", async () => {
  const [n1, n2, n3] = three();
  if (n1 === undefined || n2 === undefined || n3 === undefined) throw new Error("too few nodes");
  await stopAll();
  const first = withAddress("n1", new URL(n2.url).host, { "peer-url": n2.peerUrl });
  const second = withAddress("n2", new URL(n1.url).host, { "peer-url": n1.peerUrl });
  first.start();
  n3.start();
  // n1 and n3 elect a leader before both know each other's current address.
  await until("n3 is ready", () => n3.isReady());
  await lead(n3);
  second.start();
  await expectConverged();
});

test("members that all change address find each other through one --join address", async () => {
  await stopAll();
  const places = await Promise.all(["n1", "n2", "n3"].map((name) => withNewPorts(name)));
  const [first] = places;
  first?.start();
  for (const place of places.slice(1)) place.start({ join: first?.url ?? "" });
  await expectConverged();
});

test("members move one by one from IP addresses to host names, under load", async () => {
  const writers = new Writers(three(), 4);
  for (const name of ["n1", "n2", "n3"]) {
    await cluster.member(name).stop();
    const place = await withNewPorts(name, "localhost");
    place.start();
    await until(`${name} is ready`, () => place.isReady());
    await place.process.waitForLog(
      /the cluster has recorded that this node is at http:\/\/localhost/,
    );
  }
  await writers.stop();
  for (const place of three()) expect(await writers.missing(place)).toEqual([]);
  await expectConverged();
});

test("members that change address need no token when authentication is enabled", async () => {
  const body = { enabled: true, password: "pw" };
  const n2 = await moveTwo((n1) => call(`${n1.url}/v1/auth`, { method: "PUT", body }));
  await until("n2 is ready", () => n2.isReady());
});
