/** Peers whose URLs lead to an HTTP proxy, with a link behind it that is slow for large bodies. */
import { connect } from "node:net";
import { afterEach, describe, expect, test } from "vitest";
import { isProxyMissing, runProxy } from "../../support/example-proxy.ts";
import { freePorts } from "../../support/ports.ts";
import { until } from "../../support/until.ts";
import { appendOf, n2 } from "./arbitrary.ts";
import { Lab, LONG_TIMEOUT_MS } from "./peers.ts";

const lab = new Lab();
afterEach(() => lab.close());

const MIB = 2 ** 20;
const PROGRESS_MS = 5;

const SETTINGS = {
  nginx: (address, target, bodyBytesMax = 0) => `
    client_max_body_size ${bodyBytesMax};
    proxy_http_version 1.1;
    proxy_set_header Upgrade $http_upgrade;
    proxy_set_header Connection $http_connection;
    server { listen ${address}; location / { proxy_pass http://${target}; } }`,
  haproxy: (address, target) => `listen peer
    mode http
    timeout connect 60s
    timeout client 60s
    timeout server 60s
    bind ${address}
    server n2 ${target}\n`,
};

/** Pauses after each piece, so that the server could report progress many times for each MiB. */
function slowLinkTo({ port }) {
  return lab.raw((near) => {
    const far = connect(port, "127.0.0.1").on("error", () => near.destroy());
    far.pipe(near);
    near.on("close", () => far.destroy());
    near.on("data", (bytes) => {
      far.write(bytes);
      near.pause();
      setTimeout(() => near.resume(), 2 * PROGRESS_MS);
    });
  });
}

async function connectThrough(name, bodyBytesMax?) {
  const handlers = {
    forward: () => ({ type: "taken", term: 1, positions: [{ index: 5, term: 1 }] }),
    snapshot: (_sender, { offset, data }) => ({ type: "want", offset: offset + data.length }),
  };
  const server = await lab.server({ handlers, limits: { progressMs: PROGRESS_MS } });
  const link = await slowLinkTo(server);
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const settings = SETTINGS[name](address, `127.0.0.1:${link.port}`, bodyBytesMax);
  const proxy = await runProxy(name, settings, address);
  const sender = lab.transport({
    readAt: (_name, { length }, done) => done(new Uint8Array(length)),
  });
  sender.transport.setPeers(new Map([[n2, proxy.url]]));
  return { ...sender, server, [Symbol.asyncDispose]: () => proxy[Symbol.asyncDispose]() };
}

const snapshot = { name: "1-1.snap", bytes: 3 * MIB, term: 1 };

for (const name of ["nginx", "haproxy"] as const) {
  describe.skipIf(isProxyMissing(name))(`through ${name}`, () => {
    test("messages arrive on a stream", async () => {
      await using peers = await connectThrough(name);
      peers.transport.send(n2, [appendOf(1, [])]);
      await until("the message arrives", () => peers.server.received.length === 1);
      expect(peers.transport.stats().get(n2).isConnected).toBe(true);
    });

    test("large forwarded writes get their responses", async () => {
      await using peers = await connectThrough(name);
      for (let count = 0; count < 3; count++) {
        const reply = peers.transport.calls.forward(n2, [new Uint8Array(MIB)], LONG_TIMEOUT_MS);
        expect(await reply).toMatchObject({ type: "taken" });
      }
    }, 30_000);

    test("a snapshot arrives", async () => {
      await using peers = await connectThrough(name);
      const isSent = new Promise((done) => peers.transport.sendSnapshot(n2, snapshot, done));
      expect(await isSent).toBe(true);
      expect(peers.onSnapshotProblem).not.toHaveBeenCalled();
    }, 30_000);
  });
}

test.skipIf(isProxyMissing("nginx"))("a proxy that refuses a snapshot is reported", async () => {
  await using peers = await connectThrough("nginx", MIB);
  peers.transport.sendSnapshot(n2, snapshot, () => {});
  await until("the problem is reported", () => peers.onSnapshotProblem.mock.calls.length > 0);
  expect(peers.onSnapshotProblem).toHaveBeenCalledWith("n2: responded with 413");
});
