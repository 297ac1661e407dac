/** Which certificates, TLS versions and cipher suites a node accepts, by real handshakes. */
import "reflect-metadata"; // Must be imported first, because the next module depends on it.
import * as x509 from "@peculiar/x509";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { type ConnectionOptions, connect } from "node:tls";
import { expect, onTestFinished, test, vi } from "vitest";
import { commonNameOf, isValidForAnyHost, tlsConnectionOf } from "../../../src/lib/tls.nodejs.ts";
import { createTlsAcceptor, type TlsOptions } from "../../../src/net/listener/tls.ts";
import { pemBlock } from "../../../src/server/tls/trust.ts";
import { openSecurity } from "../../../src/server/tls/security.ts";
import { configWith } from "../config/configuration.ts";
import { ALGORITHM, CA, certify, forHost } from "../../support/certificate-chains.ts";
import { until } from "../../support/until.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { testJobs } from "../../support/jobs.ts";

const root = await certify("root", null, [CA]);
const ours = await certify("ours", root, [CA]);
const theirs = await certify("theirs", root, [CA]);
const serverOnly = new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]);
const ofServers = await certify("servers", root, [CA, serverOnly]);
const node = await certify("n1", ours, [forHost("n1")]);
const ann = await certify("ann", ours, [forHost("ann.example")]);
const eve = await certify("eve", ours, []);
const bob = await certify("bob", theirs, []);
const web = await certify("web", ofServers, []);

/** Creates an expired revocation list in DER format. */
async function listOf(issuer, revoked): Promise<Buffer> {
  const list = await x509.X509CrlGenerator.create({
    issuer: `CN=${issuer.name}`,
    thisUpdate: new Date(Date.now() - 60_000),
    nextUpdate: new Date(Date.now() - 30_000),
    entries: [{ serialNumber: revoked.certificate.serialNumber, reason: 1 }],
    signingAlgorithm: ALGORITHM,
    signingKey: issuer.keys.privateKey,
  });
  return Buffer.from(list.rawData);
}

/** The values of the flags that end in `-file` are the contents of the files. */
async function securityWith(given: Record<string, string | Buffer>) {
  const folder = temporaryFolder();
  const flags = Object.entries(given).map(([flag, value]) => {
    if (!flag.endsWith("-file")) return [flag, value];
    writeFileSync(join(folder, flag), value);
    return [flag, join(folder, flag)];
  });
  const before = process.listeners("SIGHUP");
  const warnings: string[] = [];
  const note = (line: string) => warnings.push(line);
  const log = { info() {}, error: note, warn: note };
  const security = await openSecurity(configWith(Object.fromEntries(flags)), {
    log,
    jobs: testJobs(),
  });
  for (const added of process.listeners("SIGHUP").slice(before.length))
    process.off("SIGHUP", added);
  return { ...security, warnings };
}

/** Starts a server that replies with the client's user name or the refusal. Returns its port. */
async function serve(tls: TlsOptions): Promise<number> {
  const start = createTlsAcceptor(
    tls,
    () => ["http/1.1"],
    (socket) => {
      const verdict = tlsConnectionOf(socket)?.refusal?.text ?? commonNameOf(socket) ?? "anonymous";
      socket.on("error", () => {}).end(verdict);
    },
  );
  const server = createServer(start).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  return (server.address() as AddressInfo).port;
}

async function verdictOf(socket): Promise<string> {
  const [text] = await once(socket, "data").catch(() => ["no handshake"]);
  socket.destroy();
  return String(text);
}

async function clientPortWith(flags: Record<string, string | Buffer>) {
  const own = { "cert-file": node.cert, "key-file": node.key, "trusted-ca-file": ours.pem };
  const { clientPort, warnings } = await securityWith({
    ...own,
    "client-cert-auth": "1",
    ...flags,
  });
  const port = await serve(clientPort);
  const ask = ({ cert, key }, options: ConnectionOptions = {}) => {
    const target = { port, host: "127.0.0.1", servername: "n1", ca: root.pem };
    return verdictOf(connect({ ...target, cert, key, ...options }));
  };
  return { ask, warnings };
}

test("trusting an intermediate CA does not trust its root or its siblings", async () => {
  const { ask } = await clientPortWith({ "trusted-ca-file": ours.pem + ofServers.pem });
  expect(await ask(ann)).toBe("ann");
  expect(await ask({ cert: ann.pem, key: ann.key })).toBe("ann");
  expect(await ask(bob)).toContain("signed by an untrusted CA");
  expect(await ask(web)).toContain("the client's certificate");
});

test("a revocation list may be DER, expired, and cover only one of the CAs", async () => {
  const flags = { "trusted-ca-file": root.pem, "client-crl-file": await listOf(ours, eve) };
  const { ask, warnings } = await clientPortWith(flags);
  expect([await ask(ann), await ask(bob)]).toEqual(["ann", "bob"]);
  expect(await ask(eve)).toContain("was revoked");
  expect(warnings.join()).toMatch(/revocation list .* expired on/);
});

test("a revoked intermediate CA is refused, whether sent by the client or bundled", async () => {
  const list = await listOf(root, theirs);
  const sent = await clientPortWith({ "trusted-ca-file": root.pem, "client-crl-file": list });
  expect(await sent.ask(bob)).toContain("was revoked");
  const bundle = root.pem + theirs.pem;
  const known = await clientPortWith({ "trusted-ca-file": bundle, "client-crl-file": list });
  expect(await known.ask({ cert: bob.pem, key: bob.key })).toContain("was revoked");
  expect(await known.ask(ann)).toBe("ann");
});

test.each([
  [{ "client-cert-allowed-cn": "x,ann" }, "has no allowed common name"],
  [{ "client-cert-allowed-hostname": "ann.example" }, "is not valid for any allowed host"],
])("the option %j admits only the listed names", async (flags, refusal) => {
  const { ask } = await clientPortWith(flags);
  expect(await ask(ann)).toBe("ann");
  expect(await ask(eve)).toContain(refusal);
});

test.for<[string, string, boolean]>([
  ["*.etcd", "m1.etcd", true],
  ["*.etcd", "M_1.etcd.", true],
  ["*.etcd", "etcd", false],
  ["*.etcd", "a.m1.etcd", false],
  ["*.etcd", "m1.other", false],
  ["m*.etcd", "m1.etcd", false],
  ["*", "m1", false],
])(
  "a certificate for %s is checked against the host %s (expected match: %s)",
  async ([name, host, isValid]) => {
    const { pem } = await certify("wild", ours, [forHost(name)]);
    expect(isValidForAnyHost(new X509Certificate(pem), [host])).toBe(isValid);
  },
);

const usage = (flags: number, isCritical = false) => new x509.KeyUsagesExtension(flags, isCritical);
const { keyEncipherment, keyAgreement, digitalSignature } = x509.KeyUsageFlags;
const keyId = new x509.SubjectKeyIdentifierExtension("01");
const signerId = new x509.AuthorityKeyIdentifierExtension("02");

test.for<[string, x509.Extension[], string | null]>([
  ["root", [keyId], "has the same subject as its CA"],
  ["root", [signerId], "has the same subject as its CA"],
  ["root", [keyId, signerId], null],
  ["ann", [usage(keyEncipherment)], "lacks the key usage digitalSignature"],
  ["ann", [usage(keyEncipherment, true)], "lacks the key usage digitalSignature"],
  ["ann", [usage(keyAgreement)], null],
  ["ann", [usage(digitalSignature | keyEncipherment, true)], null],
])(
  "startup warns about certificates that OpenSSL refuses but etcd accepts: %#",
  async ([name, extensions, reason]) => {
    const { pem: cert, key } = await certify(name, root, extensions);
    const { ask } = await clientPortWith({ "trusted-ca-file": root.pem });
    const own = { "peer-cert-file": cert, "peer-key-file": key, "peer-trusted-ca-file": root.pem };
    const { warnings } = await securityWith(own);
    expect(warnings).toEqual(reason === null ? [] : [expect.stringContaining(reason)]);
    expect(await ask({ cert, key })).toContain(reason ?? name);
  },
);

test("a short RSA key fails startup with a clear reason", async () => {
  const size = { modulusLength: 1_024, publicExponent: Uint8Array.of(1, 0, 1) };
  const keyType = { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256", ...size };
  const { pem, key } = await certify("short", root, [], keyType);
  await expect(securityWith({ "cert-file": pem, "key-file": key })).rejects.toThrow("too short");
});

test("--client-cert-users=false admits a client without authenticating it as a user", async () => {
  const { ask } = await clientPortWith({ "client-cert-users": "false" });
  expect(await ask(ann)).toBe("anonymous");
  expect(await ask(bob)).toContain("signed by an untrusted CA");
});

test("a CA file without --client-cert-auth causes a warning", async () => {
  const { warnings } = await clientPortWith({ "client-cert-auth": "false" });
  expect(warnings.join()).toContain("--trusted-ca-file without --client-cert-auth");
});

test("only the configured TLS versions and cipher suites are negotiated", async () => {
  const old = (ciphers: string) => ({ maxVersion: "TLSv1.2", ciphers }) as const;
  const suites = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,TLS_RSA_WITH_3DES_EDE_CBC_SHA";
  const { ask } = await clientPortWith({ "cipher-suites": suites, "tls-max-version": "TLS1.2" });
  expect(await ask(ann, old("ECDHE-ECDSA-AES256-GCM-SHA384"))).toBe("ann");
  expect(await ask(ann, old("ECDHE-ECDSA-AES128-GCM-SHA256"))).toBe("no handshake");
  expect(await ask(ann, { minVersion: "TLSv1.3" })).toBe("no handshake");
  for (const flags of [
    { "tls-min-version": "TLS1.3" },
    { "cipher-suites": "TLS_AES_128_GCM_SHA256" },
  ]) {
    const newest = await clientPortWith(flags);
    expect(await newest.ask(ann)).toBe("ann");
    expect(await newest.ask(ann, { maxVersion: "TLSv1.2" })).toBe("no handshake");
  }
});

test("a node presents its client certificate to peers, and verifies theirs", async () => {
  const own = { "peer-cert-file": node.cert, "peer-key-file": node.key };
  const withOwn = (flags) => securityWith({ ...own, "peer-trusted-ca-file": ours.pem, ...flags });
  const port = await serve((await withOwn({})).peerPort);
  const target = { protocol: "https:", hostname: "127.0.0.1", port: String(port) };
  const connectWith = async (flags, peer = "n1") => {
    const connector = (await withOwn(flags)).connectorTo(peer, 5_000);
    return new Promise((resolve) => {
      connector(target, (error, socket) => resolve(error?.message ?? verdictOf(socket)));
    });
  };
  const asAnn = { "peer-client-cert-file": ann.cert, "peer-client-key-file": ann.key };
  expect(await connectWith(asAnn)).toBe("ann");
  expect(await connectWith(asAnn, "n2")).toContain("the certificate is not for 127.0.0.1");
  expect(await connectWith({ "peer-cert-allowed-cn": "n2" })).toContain("no allowed common name");
  expect(await connectWith({ "peer-crl-file": await listOf(ours, node) })).toContain("revoked");
  expect(await connectWith({ "peer-crl-file": await listOf(root, ours) })).toContain("revoked");
});

const DAY_MS = 86_400_000;

/** A copy of a certificate, with the same name and key, that expires in `days` days. */
async function expiring({ certificate }, issuer, days = 5): Promise<string> {
  const { subject, publicKey, extensions } = certificate;
  const copy = await x509.X509CertificateGenerator.create({
    subject,
    publicKey,
    extensions,
    issuer: certificate.issuer,
    notBefore: new Date(Date.now() - 100 * DAY_MS),
    notAfter: new Date(Date.now() + days * DAY_MS),
    signingAlgorithm: ALGORITHM,
    signingKey: issuer.keys.privateKey,
  });
  return `${copy.toString("pem")}\n`;
}

const theirsExpired = await expiring(theirs, root, -1);
const oldRoot = await expiring(root, root);
const trusting = (...pems: string[]) => ({ "peer-trusted-ca-file": pems.join("") });

test.each([
  [
    "an intermediate",
    { "peer-cert-file": node.pem + (await expiring(ours, root)) },
    /"CN=ours" in/,
  ],
  ["the CA", trusting(oldRoot), /ca-file/],
  [
    "the CA, beside another of its name",
    trusting((await certify("root", null, [CA])).pem, oldRoot),
    /CN=root/,
  ],
  ["the other side's CA", trusting(root.pem, await expiring(theirs, root)), /CN=theirs/],
  [
    "the outgoing certificate",
    { "peer-client-cert-file": await expiring(ann, ours), "peer-client-key-file": ann.key },
    /client-cert-file/,
  ],
  [
    "no expired copy of an intermediate in the CA file",
    trusting(await expiring(ours, root, -1), root.pem),
    null,
  ],
  [
    "no expired certificate that the chain does not need",
    { "peer-cert-file": node.pem + (await expiring(ours, root, -1)) + ours.pem + theirsExpired },
    null,
  ],
  ["no CA that was renewed", trusting(oldRoot, root.pem), null],
  ["no unused CA that has expired", trusting(theirsExpired, root.pem), null],
])("the expiry warning and metric cover %s", async (_, flags, warning) => {
  const own = { "peer-cert-file": node.cert, "peer-key-file": node.key, ...trusting(root.pem) };
  const { certificateExpiries, warnings } = await securityWith({ ...own, ...flags });
  const days = Math.round((certificateExpiries().get("peers") - Date.now()) / DAY_MS);
  expect([days, ...warnings.filter((line) => line.includes("renew it"))]).toEqual(
    warning === null ? [365] : [5, expect.stringMatching(warning)],
  );
});

test("an expired intermediate admits nobody, and does not hide its successor", async () => {
  const expired = await expiring(ours, root, -1);
  const verdictWith = async (ca: string) => {
    return (await clientPortWith({ "trusted-ca-file": ca })).ask(ann);
  };
  expect(await verdictWith(expired)).toContain("the client's certificate");
  expect(await verdictWith(expired + theirs.pem)).toContain("the client's certificate");
  expect(await verdictWith(expired + root.pem)).toBe("ann");
});

test("trust follows the dates of a CA while the node runs", async () => {
  const { ask } = await clientPortWith({ "trusted-ca-file": await expiring(ours, root) });
  expect(await ask(ann)).toBe("ann");
  const now = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 6 * DAY_MS);
  onTestFinished(() => now.mockRestore());
  await until("the client is refused", async () => (await ask(ann)) !== "ann");
  now.mockRestore();
  await until("the client is admitted", async () => (await ask(ann)) === "ann");
});

test("a key of an unknown type harms no other certificate", async () => {
  const hex = Buffer.from(theirs.certificate.rawData).toString("hex");
  // The identifier of EC keys becomes one that is not assigned.
  const der = Buffer.from(hex.replace("2a8648ce3d0201", "2a8648ce3d027f"), "hex");
  const unknown = pemBlock("CERTIFICATE", der);
  const flags = {
    "trusted-ca-file": unknown + ours.pem,
    "client-crl-file": await listOf(ours, eve),
  };
  const { ask, warnings } = await clientPortWith(flags);
  expect(await ask(ann)).toBe("ann");
  expect(warnings.join()).toMatch(/"CN=theirs" in \S+ is ignored: it has a key of a type/);
  const appended = await clientPortWith({ "cert-file": node.cert + unknown });
  expect(await appended.ask(ann)).toBe("ann");
  const needed = { "cert-file": bob.pem + unknown, "key-file": bob.key };
  await expect(clientPortWith(needed)).rejects.toThrow("key of a type");
  await expect(clientPortWith({ "trusted-ca-file": unknown })).rejects.toThrow("key of a type");
});
