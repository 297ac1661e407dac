/** A running node replaces its self-signed certificate. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:tls";
import { expect, test } from "vitest";
import { autoTlsFiles } from "../../../src/server/tls/auto-tls.ts";
import { Cluster } from "../../support/cluster.ts";

test("both ports serve a new certificate when the old one is about to expire", async () => {
  const settings = { "auto-tls": "true", "peer-auto-tls": "true", "allow-plain": "true" };
  await using cluster = await Cluster.start({ size: 1, settings, stopped: true });
  const [member] = cluster.members;
  const { name, dataDir } = member;
  // The replacement is due ten seconds from now.
  const config = { name, dataDir, clientUrls: [], peerUrls: [], autoTlsDays: 70 / 86_400 };
  const { cert } = await autoTlsFiles({ config, log: console }, "client");
  const old = readFileSync(cert, "utf8");
  member.start();
  await expect.poll(() => readFileSync(cert, "utf8"), { timeout: 30_000 }).not.toBe(old);
  for (const url of [member.url, member.peerUrl]) {
    const isTrusted = async () => {
      const socket = connect(Number(new URL(url).port), "127.0.0.1", { ca: readFileSync(cert) });
      await once(socket, "secureConnect");
      return socket.destroy().authorized;
    };
    await expect.poll(isTrusted, { timeout: 20_000, interval: 500 }).toBe(true);
  }
});
