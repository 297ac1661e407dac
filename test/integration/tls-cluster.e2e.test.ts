/** A cluster with mutual TLS between peers, and the TLS errors that clients see. */
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { inProcess } from "../cli/in-process.ts";
import { quorate } from "../cli/run.ts";
import { checkGrpcHealth } from "../etcd/api/health.ts";
import { Certificates } from "../support/certificates.ts";
import { serve, type Settings, temporaryDirectory } from "../support/cluster.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { freePorts } from "../support/ports.ts";
import { until } from "../support/until.ts";

const folder = temporaryDirectory();
const nodes: NodeProcess[] = [];
let certificates: Certificates;
let ports: readonly number[];

beforeAll(async () => {
  certificates = await Certificates.make(join(folder, "certs"), ["n1", "n2", "n9"]);
  await certificates.issueWithOffset("expired", -100, ["localhost"]);
  await certificates.issueWithOffset("early", 100, ["localhost"]);
  ports = await freePorts(8);
  start(0, { "client-cert-auth": "true" });
  await isReady(ports[0]);
});

afterAll(() => Promise.all(nodes.map((node) => node.kill())));

/** Starts the node with the certificate of `as`. Its URLs follow from where it listens. */
function start(at: number, settings: Settings = {}, as = `n${at + 1}`): NodeProcess {
  const node = serve({
    name: `n${at + 1}`,
    "data-dir": join(folder, `n${at + 1}`),
    "client-listen": `127.0.0.1:${ports[2 * at]}`,
    "peer-listen": `127.0.0.1:${ports[2 * at + 1]}`,
    ...certificates.forClients(as),
    ...certificates.forPeers(as),
    ...settings,
  });
  nodes.push(node);
  return node;
}

async function isReady(port: number | undefined): Promise<void> {
  const url = `http://127.0.0.1:${port}/readyz`;
  const isOk = async () => (await fetch(url).catch(() => null))?.ok === true;
  await until(`the node at ${port} is ready`, isOk);
}

/** The flags of a client that presents this certificate. */
function clientFlags(name: string): string[] {
  const file = (ending: string) => certificates.file(`${name}.${ending}`);
  return ["--cacert", certificates.file("ca.crt"), "--cert", file("crt"), "--key", file("key")];
}

test("a node joins over https only with a certificate for its own name", async () => {
  const settings = { join: `https://localhost:${ports[0]}` };
  const wrong = start(1, settings, "n9");
  await wrong.waitForLog(
    /^refused: n1 at https:.* received a certificate that is for neither n2 nor 127/,
  );
  await nodes[0]?.waitForLog(
    /^cannot reach n2 at https:.*certificate is not valid for 127\.0\.0\.1/,
  );
  await wrong.kill();
  start(1, settings);
  await isReady(ports[2]);
  const all = ["--endpoints", `https://localhost:${ports[0]},https://localhost:${ports[2]}`];
  const { code, stdout } = await quorate(["status", ...all, ...clientFlags("alice")]);
  expect([code, stdout.trim().split("\n").length]).toEqual([0, 2]);
});

test("nodes with 128-character names form a cluster over TLS", async () => {
  const [a = 0, b = 0, c = 0, ...forPeers] = await freePorts(6);
  const names = ["a", "b", "c"].map((letter) => letter.repeat(128));
  const urls = forPeers.map((port) => `https://localhost:${port}`);
  const initialCluster = names.map((name, at) => `${name}=${urls[at]}`).join(",");
  for (const [at, port] of [a, b, c].entries()) {
    const settings: Settings = {
      name: names[at] ?? "",
      "data-dir": join(folder, `long${at}`),
      "client-listen": `127.0.0.1:${port}`,
      "peer-listen": `127.0.0.1:${forPeers[at]}`,
      "peer-url": urls[at] ?? "",
      "initial-cluster": initialCluster,
      ...certificates.forPeers("n1"),
    };
    nodes.push(serve(settings));
  }
  for (const port of [a, b, c]) await isReady(port);
});

const health = () => checkGrpcHealth(certificates.identity("alice"), ports[0]);

test("the etcd API is served over HTTP/2 with TLS", async () => {
  expect(await health()).toBe("0");
});

test("HTTP/2 without ALPN is accepted, and does not affect the next connection", async () => {
  const options = { ...certificates.identity("alice"), port: ports[0], host: "localhost" };
  const socket = connectTls(options).on("error", () => {});
  await once(socket, "secureConnect");
  socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
  const [frame] = await once(socket, "data");
  expect(frame[3], "the type of a SETTINGS frame").toBe(4);
  socket.destroy();
  // The next connection must not inherit the previous one's state, or its calls would run twice.
  expect([await health(), await health()]).toEqual(["0", "0"]);
  expect(nodes[0]?.exit).toBeNull();
});

test("each client TLS misconfiguration gives a one-line error", async () => {
  const https = `https://localhost:${ports[0]}`;
  const bad = ["expired", "early"].map((name, i) => {
    const files = certificates.forClients(name);
    return start(2 + i, { ...files, "peer-listen": `127.0.0.1:${ports[5 + 2 * i]}` }, name);
  });
  await Promise.all(bad.map((node) => node.waitForLog(/^clients: https:/)));
  const [plainPort = 0, peerPort = 0] = await freePorts(2);
  const plain = { name: "p", "data-dir": join(folder, "p") };
  const listen = { "client-listen": `127.0.0.1:${plainPort}`, "peer-listen": `[::1]:${peerPort}` };
  nodes.push(serve({ ...plain, ...listen }));
  await nodes.at(-1)?.waitForLog(/^clients: http:/);
  const alice = clientFlags("alice");
  const mistakes: readonly [string, readonly string[], RegExp][] = [
    [https.replace("localhost", "127.0.0.1"), alice, /cert.* is not valid for 127\.0\.0\.1: use/],
    [https.replace("https", "http"), [], /TLS_REQUIRED: this port requires TLS: use https:/],
    [`https://localhost:${plainPort}`, alice, /the server does not use TLS: use http:/],
    [https, [], /was signed by an untrusted CA; specify .* --cacert$/],
    [https, alice.slice(0, 2), /CERTIFICATE_REFUSED: this port requires a client certificate/],
    [https, alice.slice(0, 4), /--cert needs its private key: add --key/],
    [
      https,
      [...alice.slice(0, 4), "--key", certificates.file("n1.key")],
      /the private key does not belong to the certificate$/,
    ],
    [`https://localhost:${ports[4]}`, alice, /the server's certificate has expired: renew it/],
    [`https://localhost:${ports[6]}`, alice, /the server's certificate is not valid yet/],
  ];
  const exitCodes = mistakes.map(async ([url, flags, line]) => {
    const { code, stderr } = await inProcess(["get", "k", "--endpoints", url, ...flags]);
    expect(stderr.trim().split("\n")).toEqual([expect.stringMatching(line)]);
    return code;
  });
  // The two mistakes with --key are usage errors. The others fail at the node.
  expect(await Promise.all(exitCodes)).toEqual([3, 3, 3, 3, 3, 2, 2, 3, 3]);
});

/** Acts as a fake node, and resolves to the first bytes that it receives. */
async function firstBytesSent(connectTo: (address: string) => unknown): Promise<string> {
  const first = Promise.withResolvers<Buffer>();
  const server = createServer((socket) => {
    socket
      .on("error", () => {})
      .once("data", (bytes: Buffer) => {
        first.resolve(bytes);
        socket.destroy();
      });
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  await connectTo(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  return (await first.promise).toString("latin1");
}

/** The first bytes of TLS. */
const HANDSHAKE = "\x16\x03";

test.each(["initial-cluster", "join"])("TLS is used even with http:// in --%s", async (flag) => {
  const [clientPort, peerPort] = await freePorts(2);
  const heard = await firstBytesSent((address) => {
    const founders = `n1=https://127.0.0.1:${peerPort},n2=http://${address}`;
    start(0, {
      "data-dir": join(folder, flag),
      "client-listen": `127.0.0.1:${clientPort}`,
      "peer-listen": `127.0.0.1:${peerPort}`,
      "join-token": "secret",
      [flag]: flag === "join" ? `http://${address}` : founders,
    });
  });
  expect(heard.slice(0, 2), heard).toBe(HANDSHAKE);
});

test("with --cacert, the CLI uses TLS for an endpoint without a scheme", async () => {
  const flags = ["--cacert", certificates.file("ca.crt"), "--user", "root:secret"];
  const heard = await firstBytesSent((address) => quorate(["status", "-e", address, ...flags]));
  expect(heard.slice(0, 2), heard).toBe(HANDSHAKE);
});
