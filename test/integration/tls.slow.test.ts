/** TLS on a real node: certificate checks, rejection reasons, and reloading of files. */
import { once } from "node:events";
import { copyFileSync, mkdirSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import type { Agent } from "undici";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { writeIdentity } from "../../src/core/driver/identity.ts";
import type { NodeId } from "../../src/core/raft/types.ts";
import { identityHeaders } from "../../src/net/peer/wire/identity.ts";
import { PEER_CALLS } from "../../src/net/peer/wire/peer-calls.ts";
import { initialMemberIdentity } from "../../src/server/bootstrap/load-identity.ts";
import { waitUntilDurable, withLockedDisk } from "../../src/server/bootstrap/offline-disk.ts";
import { checkGrpcHealth } from "../etcd/api/health.ts";
import { Certificates } from "../support/certificates.ts";
import { call, type Reply } from "../support/client.ts";
import { serve, temporaryDirectory } from "../support/cluster.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { closed, until } from "../support/until.ts";

const folder = temporaryDirectory();
let own: Certificates;
let foreign: Certificates;
/** Its two peers are never started, so it serves only requests that need no data. */
let node: NodeProcess;
let clients = 0;
let peers = 0;
/** Symbolic links, as Kubernetes mounts certificates. */
const mounted = join(folder, "mounted");

/** Swaps in the files atomically, as the kubelet does. */
function mount(version: string, files: Readonly<Record<string, string>>): void {
  const data = join(mounted, version);
  mkdirSync(data, { recursive: true });
  for (const [name, from] of Object.entries(files)) copyFileSync(from, join(data, name));
  symlinkSync(data, join(mounted, "..next"));
  renameSync(join(mounted, "..next"), join(mounted, "..data"));
}

function mountNode(version: string, keyOf = "n1"): void {
  mount(version, {
    "tls.crt": own.file("n1.crt"),
    "tls.key": own.file(`${keyOf}.key`),
    "ca.crl": own.file("ca.crl"),
  });
}

beforeAll(async () => {
  own = await Certificates.make(join(folder, "own"), ["n1", "n2", "n3"]);
  foreign = await Certificates.make(join(folder, "foreign"), ["n2"]);
  for (const [name, hosts] of Object.entries({ user: [], node: ["n2"] })) {
    await own.issueWithOffset(`expired-${name}`, -100, hosts);
    await own.issueWithOffset(`not-yet-valid-${name}`, 100, hosts);
    await own.folder.certify({ name: `revoked-${name}`, hosts });
    await own.folder.revoke(`revoked-${name}`);
  }
  const [clientPort = 0, ...peerPorts] = await freePorts(4);
  [clients, peers] = [clientPort, peerPorts[0] ?? 0];
  mountNode("1");
  for (const name of ["tls.crt", "tls.key", "ca.crl"]) {
    symlinkSync(join("..data", name), join(mounted, name));
  }
  const at = (name: string) => join(mounted, name);
  const founders = new Map(
    peerPorts.map((port, i) => [`n${i + 1}` as NodeId, `https://127.0.0.1:${port}`]),
  );
  // Before its first start, a node without peers would serve only a part of the peer protocol.
  const identity = { ...initialMemberIdentity("n1" as NodeId, founders), joined: true };
  await withLockedDisk(join(folder, "n1"), (disk) =>
    waitUntilDurable((done) => writeIdentity(disk, identity, done)),
  );
  node = serve({
    name: "n1",
    "data-dir": join(folder, "n1"),
    "client-listen": `127.0.0.1:${clients}`,
    "peer-listen": `127.0.0.1:${peers}`,
    "initial-cluster": [...founders].map(([name, url]) => `${name}=${url}`).join(),
    ...own.forClients("n1"),
    ...own.forPeers("n1"),
    "cert-file": at("tls.crt"),
    "key-file": at("tls.key"),
    "client-cert-auth": "true",
    "client-crl-file": at("ca.crl"),
    "peer-crl-file": at("ca.crl"),
  });
  await node.waitForLog(/^clients: /);
});

afterAll(() => node.kill());

/** Sends a request that needs a certificate, but no data. */
async function ask(agent: Agent, url = `https://127.0.0.1:${clients}/version`): Promise<Reply> {
  return call(url, { dispatcher: agent });
}

/** Sends a peer request without a body as n2, by default the handshake. */
async function hello(agent: Agent, path = "/raft/v1/hello"): Promise<Reply> {
  const peerUrl = `https://127.0.0.1:${peers}`;
  const { body } = await call(`http://127.0.0.1:${clients}/version`);
  expect(body["code"]).toBe("TLS_REQUIRED");
  const self = { cluster: "c", id: "n2" as NodeId, incarnation: "x", since: 0, start: 1, epoch: 0 };
  const headers = identityHeaders({ ...self, peerUrl }, "n1" as NodeId, null);
  const options = { method: "POST", dispatcher: agent, headers } as const;
  return call(`${peerUrl}${path}`, options);
}

const REASONS: readonly [string, RegExp][] = [
  ["expired", /has expired: renew it/],
  ["not-yet-valid", /is not valid yet/],
  ["revoked", /was revoked/],
];

describe.each(REASONS)("a certificate that is %s", (state, reason) => {
  test("is refused at the client and peer ports, with the reason", async () => {
    const [user, peer] = [own.agent(`${state}-user`), own.agent(`${state}-node`)];
    const refused = { status: 403, body: { code: "CERTIFICATE_REFUSED" } };
    const replies = [await ask(user), await hello(peer)];
    for (const reply of replies) {
      expect(reply).toMatchObject(refused);
      expect(reply.body["error"]).toMatch(reason);
    }
    await expect(checkGrpcHealth(own.identity(`${state}-user`), clients)).rejects.toThrow();
  });
});

test("the client and peer ports refuse a missing certificate or an unknown CA", async () => {
  const reasons = [/untrusted CA/, /requires a client certificate/];
  for (const [at, name] of ["alice", null].entries()) {
    const peer = name === null ? null : "n2";
    const replies = [await ask(foreign.agent(name, own)), await hello(foreign.agent(peer, own))];
    for (const { status, body } of replies) {
      expect([status, body["error"]]).toEqual([403, expect.stringMatching(reasons[at] as RegExp)]);
    }
  }
});

test("the peer port accepts a node certificate, and refuses a user certificate", async () => {
  const answers = [
    [await hello(own.agent("n2")), 412, /belongs to another cluster/],
    [await hello(own.agent("alice")), 403, /not for a node/],
  ] as const;
  for (const [{ status, body }, expected, reason] of answers) {
    expect([status, body["error"]]).toEqual([expected, expect.stringMatching(reason)]);
  }
});

test("the peer port refuses a certificate for another node's name", async () => {
  // A join names no cluster, so it gets as far as the name check.
  const { path } = PEER_CALLS.join;
  expect(await hello(own.agent("n3"), path)).toMatchObject({
    status: 403,
    body: { code: "CERTIFICATE_REFUSED", error: expect.stringContaining("for neither n2 nor") },
  });
  // With the right certificate, only the missing body is rejected.
  expect((await hello(own.agent("n2"), path)).status).toBe(400);
});

test("only health checks are served without TLS or a certificate", async () => {
  const plain = `http://127.0.0.1:${clients}`;
  expect((await fetch(`${plain}/livez`)).status).toBe(200);
  const agent = own.agent(null);
  const livez = await fetchText(agent, `https://127.0.0.1:${clients}/livez`);
  expect(livez).toBe("ok\n");
  const probe = await fetch(`${plain}/livez/serializable_read?exclude=NOSPACE&serializable=true`);
  expect(probe.status).toBe(200);
  for (const path of [
    "/livez/",
    "/readyz?exclude=a&verbose",
    "/readyz?verbose",
    "//livez",
    "/v1/status",
    "/metrics",
    "/docs",
  ]) {
    const { status, body } = await call(plain + path);
    expect([path, status, body["code"]]).toEqual([path, 400, "TLS_REQUIRED"]);
  }
});

async function fetchText(dispatcher: Agent, url: string): Promise<string> {
  const { body } = await dispatcher.request({ ...originOf(url), method: "GET" });
  return body.text();
}

function originOf(url: string) {
  const { origin, pathname } = new URL(url);
  return { origin, path: pathname };
}

test("ALPN selects HTTP/2 if the client offers it", async () => {
  const offers = [["h2"], ["h2", "http/1.1"], ["http/1.1"]];
  const chosen = offers.map(async (ALPNProtocols) => {
    const options = { ...own.identity("alice"), ALPNProtocols, port: clients, host: "localhost" };
    const socket = connectTls(options);
    await once(socket, "secureConnect");
    socket.destroy();
    return socket.alpnProtocol;
  });
  expect(await Promise.all(chosen)).toEqual(["h2", "h2", "http/1.1"]);
});

test("the slower P-384 key exchange is used only if the client lacks X25519", async () => {
  const chosen = ["P-384:X25519", "P-384"].map(async (ecdhCurve) => {
    const options = { ...own.identity("alice"), ecdhCurve, port: clients, host: "localhost" };
    const socket = connectTls(options);
    await once(socket, "secureConnect");
    const exchange = socket.getEphemeralKeyInfo();
    socket.destroy();
    return exchange;
  });
  const [both, slow] = await Promise.all(chosen);
  expect(both).toMatchObject({ name: "X25519" });
  expect(slow).toMatchObject({ name: "secp384r1" });
});

test("TLS 1.1 is refused", async () => {
  const old = { minVersion: "TLSv1", maxVersion: "TLSv1.1", ciphers: "ALL:@SECLEVEL=0" } as const;
  const socket = connectTls({ ...own.identity("alice"), ...old, port: clients, host: "localhost" });
  await expect(once(socket, "secureConnect")).rejects.toThrow(/protocol version/);
});

test("500 stalled handshakes time out, and other clients are served meanwhile", async () => {
  const begun = Array.from({ length: 500 }, (_, at): Socket => {
    const socket = connect(at % 2 === 0 ? clients : peers, "127.0.0.1");
    // Half of the clients send nothing, and half stop during the handshake.
    if (at % 4 < 2) socket.write(Buffer.from([0x16, 3, 1, 1, 0]));
    return socket;
  });
  const ended = Promise.all(begun.map(closed));
  expect((await ask(own.agent("alice"))).status).toBe(200);
  expect((await hello(own.agent("n2"))).status).toBe(412);
  expect(begun.some((socket) => !socket.closed)).toBe(true);
  await ended;
});

/** The serial number of the certificate that a new connection gets. */
async function serial(): Promise<string> {
  const identity = own.identity("alice");
  const socket = connectTls({ ...identity, port: clients, host: "localhost" });
  await once(socket, "secureConnect");
  const { serialNumber } = socket.getPeerCertificate();
  socket.destroy();
  return serialNumber;
}

test("new connections use a renewed certificate, and existing connections stay open", async () => {
  const agent = own.agent("n3");
  let connections = 0;
  agent.on("connect", () => {
    connections += 1;
  });
  await ask(agent);
  const before = await serial();
  await own.node("n1");
  mountNode("2");
  await until("new connections get the new certificate", async () => (await serial()) !== before);

  writeFileSync(join(mounted, "..data", "tls.key"), "no key");
  await node.waitForLog(/tls\.key is not PEM.*; the old files stay in use/);
  mountNode("3", "n2");
  await node.waitForLog(
    /tls\.key does not belong to the certificate .*; the old files stay in use/,
  );
  expect(await serial()).not.toBe(before);
  mountNode("4");

  expect((await ask(agent)).status).toBe(200);
  expect(connections).toBe(1);
});

test("SIGHUP reloads the TLS files, and closes only connections of revoked clients", async () => {
  const [alice, other] = [own.agent("alice"), own.agent("n3")];
  for (const agent of [alice, other]) expect((await ask(agent)).status).toBe(200);
  const lost: Agent[] = [];
  for (const agent of [alice, other]) agent.on("disconnect", () => lost.push(agent));
  await own.folder.revoke("alice");
  copyFileSync(own.file("ca.crl"), join(mounted, "..data", "ca.crl"));
  node.signal("SIGHUP");
  await until("the revoked connection is closed", () => lost.length > 0);
  expect((await ask(alice)).body["error"]).toMatch(/was revoked/);
  expect((await ask(other)).status).toBe(200);
  expect(lost).toEqual([alice]);
});

const UPGRADE = "GET / HTTP/1.1\r\nhost: n1\r\nconnection: upgrade\r\nupgrade: x\r\n";

test.each([
  ["pipelined after another request", `GET / HTTP/1.1\r\nhost: n1\r\n\r\n${UPGRADE}\r\n`],
  ["with an incomplete body", `${UPGRADE}content-length: 2\r\n\r\na`],
])("an unauthenticated upgrade request %s does not crash the node", async (_how, text) => {
  const socket = connect({ port: peers, host: "127.0.0.1", allowHalfOpen: true });
  socket.resume().write(text);
  await once(socket, "end");
  await closed(socket.resetAndDestroy());
  expect((await hello(own.agent("n2"))).status).toBe(412);
  expect(node.messages("error").join("\n")).not.toContain("internal error");
});
