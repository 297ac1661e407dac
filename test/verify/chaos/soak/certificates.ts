/**
 * The nodes' certificates expire and are renewed, and then their CA's. OpenSSL reads the real
 * clock, so these certificates really last only for seconds.
 */
import { equal, match, rejects } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CertsFolder } from "../../../../src/server/tls/certs/folder.ts";
import { quorate } from "../../../cli/run.ts";
import { Certificates } from "../../../support/certificates.ts";
import { eventually } from "../../../support/until.ts";
import type { ChaosCluster } from "../chaos-cluster.ts";
import { waitForConvergence } from "../convergence.ts";
import { handshake } from "./handshake.ts";
import { DAY_MS, type SoakOptions, withSoakCluster, YEAR_MS } from "./soak-cluster.ts";

const LEFT_MS = 6_000;

/** Turns on mutual TLS for both ports. Plain connections stay allowed, for the test's own calls. */
export async function useCertificates({ cluster, nodes }: ChaosCluster): Promise<Certificates> {
  const names = nodes.map(({ name }) => name);
  const certificates = await Certificates.make(join(cluster.folder, "certs"), names);
  for (const node of nodes) {
    node.configure({
      ...certificates.forClients(node.name),
      ...certificates.forPeers(node.name),
      "initial-cluster": cluster.initialCluster.replaceAll("http:", "https:"),
      "allow-plain": "true",
    });
  }
  return certificates;
}

/** Each replaces certificates by ones that are about to expire. */
const SHORTEN = {
  async "the certificates of nodes and users"({ path }: Certificates) {
    const folder = new CertsFolder(path, 1, Date.now() + LEFT_MS - DAY_MS);
    for (const subject of folder.subjects) await folder.certify(subject);
  },
  async "the CA"({ path }: Certificates) {
    const folder = new CertsFolder(path, 1, Date.now() + LEFT_MS - 10 * YEAR_MS);
    await folder.makeAuthority(readFileSync(join(path, "ca.key"), "utf8"));
  },
};

export function expireCertificates({ log }: SoakOptions): Promise<void> {
  let certificates: Certificates;
  const prepare = async (soak: ChaosCluster) => void (certificates = await useCertificates(soak));
  return withSoakCluster({ prepare }, async (soak, client) => {
    const call = (url: string) => handshake(url, certificates.identity("alice"));
    for (const [what, shorten] of Object.entries(SHORTEN)) {
      const logged = soak.nodes.map((node) => node.log.length);
      await shorten(certificates);
      for (const [at, node] of soak.nodes.entries()) {
        await eventually(() => rejects(call(node.url), { code: "CERT_HAS_EXPIRED" }));
        await eventually(() => match(node.log.slice(logged[at]), /\.crt[^"]* expired/));
      }
      // Open connections outlast their certificates, but a restarted node needs new ones.
      const [follower] = await soak.cluster.followers();
      const restarted = soak.nodes.find(({ member }) => member === follower);
      await restarted.kill();
      restarted.start();
      await follower.process.waitForLog(/^cannot reach .*expired/);

      const { code, stderr } = await quorate(["certs", "renew", "--dir", certificates.path]);
      equal(code, 0, stderr);
      for (const url of soak.urls) {
        await eventually(async () => match((await call(url)).response, /^HTTP\/1.1 200/));
      }
      await soak.cluster.ready();
      await client.put(what, "renewed");
      await waitForConvergence(soak.nodes);
      log(`${what}: expired, and renewed without a restart`);
    }
  });
}
