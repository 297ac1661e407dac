/** `quorate certs`: creating, renewing and revoking certificates. */
import "reflect-metadata"; // Must be first: the next import depends on it.
import { Extension, X509CrlGenerator, X509CrlReason } from "@peculiar/x509";
import { webcrypto, X509Certificate } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { CertsFolder } from "../../src/server/tls/certs/folder.ts";
import { parseRevocationLists } from "../../src/server/tls/certs/revoked.ts";
import { lockDirectory } from "../../src/core/storage/lock.nodejs.ts";
import { inProcess } from "./in-process.ts";
import { printed, quorate } from "./run.ts";
import { configWith } from "../server/config/configuration.ts";

const folder = mkdtempSync(join(tmpdir(), "quorate-certs-"));
const dir = join(folder, "certs");
afterAll(() => rmSync(folder, { recursive: true }));

/** A certificate that OpenSSL accepts, although its common name is an ASN.1 sequence. */
const MALFORMED = `-----BEGIN CERTIFICATE-----
MIIBmzCCAUGgAwIBAgIQQtqRIKizLCD5AWe3h+P2wTAKBggqhkjOPQQDAjAVMRMw
EQYDVQQDEwpRdW9yYXRlIENBMB4XDTI2MTIyMzAzMTIyN1oXDTI3MDEyMjA0MTIy
N1owEzERMA8GA1UEAzAIQUFBQUFBQUEwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC
AAQzxwJzWuL+u1xE8Pv8ZNdMO85yTMDlXyu8kwU/cWAhAJY6YLCrup9Q2m4TQ+6p
22jtnDUN+txGQ71Wr7SPz28to3UwczAMBgNVHRMBAf8EAjAAMA4GA1UdDwEB/wQE
AwIHgDATBgNVHSUEDDAKBggrBgEFBQcDAjAdBgNVHQ4EFgQUsnRmio9g9RzV6PcB
jutH8JN6V+swHwYDVR0jBBgwFoAUvQnGSL/mb8PoTRSVPQc972VsjvMwCgYIKoZI
zj0EAwIDSAAwRQIgNAkL+6KWiI885b3vI2xGnAyCHEDFWoM3e8goBwOTIDwCIQC/
P+4wvNjj+mYPxqrFCJeZ9rO4Bgwqw8cMZdK9i4ytvQ==
-----END CERTIFICATE-----`;

function certificateOf(name: string): X509Certificate {
  return new X509Certificate(readFileSync(join(dir, `${name}.crt`)));
}

function certs(...args: readonly string[]) {
  return inProcess(["certs", ...args, "--dir", dir]);
}

let created: Awaited<ReturnType<typeof quorate>>;
beforeAll(async () => {
  const nodes = ["n1=10.0.0.1", "n2=10.0.0.2", "n3=10.0.0.3,n3.example.com"];
  created = await quorate(["certs", "create", ...nodes, "alice", "--dir", dir]);
});

test("create issues a CA and certificates for three nodes and a user", () => {
  expect(printed(created)).toEqual({
    files: ["n1", "n2", "n3", "alice"].map((name) => join(dir, `${name}.crt`)),
  });
  const authority = certificateOf("ca");
  for (const name of ["n1", "n2", "n3", "alice"]) {
    expect(certificateOf(name).verify(authority.publicKey)).toBe(true);
  }
  expect(certificateOf("n3").subjectAltName).toBe(
    "IP Address:10.0.0.3, DNS:n3.example.com, DNS:n3, DNS:localhost, IP Address:127.0.0.1",
  );
  const { subject, subjectAltName } = certificateOf("alice");
  expect([subject, subjectAltName]).toEqual(["CN=alice", undefined]);
  const secrets = readdirSync(dir).filter((file) => file.endsWith(".key"));
  expect(secrets).toHaveLength(5);
  for (const file of secrets) expect(statSync(join(dir, file)).mode & 0o777).toBe(0o600);
});

test("create for an additional user prints a command with a node's address", async () => {
  const { stdout } = await inProcess(["certs", "create", "bob", "--dir", dir], { terminal: true });
  expect(stdout).toContain("quorate status --endpoints https://10.0.0.1:4001 ");
});

test("the flags that create prints require a certificate on both ports", async () => {
  const args = ["certs", "create", "n1=10.0.0.1", "--dir", join(folder, "advice")];
  const { stdout } = await inProcess(args, { terminal: true });
  const lines = stdout.split("\n").filter((line) => line.startsWith("  --"));
  const words = lines.join(" ").matchAll(/--([\w-]+)(?: (\w\S*))?/g);
  const flags = Object.fromEntries([...words].map(([, flag, value = "true"]) => [flag, value]));
  const listen = { "client-listen": "10.0.0.1:4001", "peer-listen": "10.0.0.1:5001" };
  expect(configWith({ ...flags, ...listen })).toMatchObject({
    clientCertAuth: true,
    peerTrustedCaFile: expect.stringMatching(/ca\.crt$/),
    insecure: false,
  });
  expect(stdout).toContain("quorate certs create root");
});

test("renew issues a new certificate, and revoke also revokes the earlier ones", async () => {
  const old = certificateOf("alice");
  await certs("renew", "alice", "--days", "9");
  const renewed = certificateOf("alice");
  expect(renewed.serialNumber).not.toBe(old.serialNumber);
  expect(Date.parse(renewed.validTo)).toBeLessThan(Date.now() + 10 * 86_400_000);
  const { list } = printed(await certs("revoke", "alice"));
  const isRevoked = parseRevocationLists(readFileSync(String(list), "utf8"));
  expect(isRevoked(new X509Certificate(MALFORMED))).toBe(true);
  const all = [old, renewed, certificateOf("n1")].map(isRevoked);
  expect(all).toEqual([true, true, false]);
  await certs("create", "alice");
  await certs("revoke", "n1");
  const later = parseRevocationLists(readFileSync(String(list), "utf8"));
  expect([old, certificateOf("alice"), certificateOf("n1")].map(later)).toEqual([
    true,
    false,
    true,
  ]);
});

test("a revocation list applies even if its file has other PEM blocks", async () => {
  const [own, other] = ["own", "other"].map((name) => new CertsFolder(join(folder, name), 9));
  for (const each of [own, other]) {
    await each.makeAuthority();
    for (const name of ["carol", "dave"]) await each.certify({ name, hosts: [] });
  }
  const files = [join(own.path, "ca.crt"), await own.revoke("carol"), await other.revoke("carol")];
  const certificates = [
    join(own.path, "carol.crt"),
    join(own.path, "dave.crt"),
    join(other.path, "carol.crt"),
  ].map((file) => new X509Certificate(readFileSync(file)));
  for (const order of [files, files.toReversed()]) {
    const text = order.map((file) => readFileSync(file, "utf8")).join("");
    expect(certificates.map(parseRevocationLists(text))).toEqual([true, false, true]);
  }
});

test("a revocation list with thousands of ASN.1 items is parsed", async () => {
  const signingAlgorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const { privateKey } = await webcrypto.subtle.generateKey(signingAlgorithm, false, ["sign"]);
  const { issuer, serialNumber } = certificateOf("n1");
  // Extensions pad the list, because the library takes many seconds to write 4,000 entries.
  const extensions = Array<Extension>(4_000).fill(
    new Extension("1.2.3", false, Uint8Array.of(5, 0)),
  );
  const content = {
    issuer,
    nextUpdate: new Date(),
    entries: [{ serialNumber, reason: X509CrlReason.keyCompromise }],
    extensions,
  };
  const list = await X509CrlGenerator.create({
    ...content,
    signingAlgorithm,
    signingKey: privateKey,
  });
  const isRevoked = parseRevocationLists(
    list.toString("pem").replaceAll(" CRL-----", " X509 CRL-----"),
  );
  expect([certificateOf("n1"), certificateOf("n2")].map(isRevoked)).toEqual([true, false]);
});

test("an expiring CA is renewed, and its old certificate still verifies new ones", async () => {
  const old = certificateOf("ca");
  const later = new CertsFolder(dir, 365, Date.parse(old.validTo) - 86_400_000);
  expect(await later.renewAuthority()).toBe(true);
  await later.certify({ name: "bob", hosts: [] });
  const renewed = certificateOf("ca");
  expect(Date.parse(renewed.validTo)).toBeGreaterThan(Date.parse(old.validTo));
  for (const authority of [old, renewed]) {
    expect(certificateOf("bob").checkIssued(authority)).toBe(true);
    expect(certificateOf("bob").verify(authority.publicKey)).toBe(true);
  }
});

test("a command fails while the certificate directory is locked", async () => {
  const lock = await lockDirectory(dir);
  const refused = await quorate(["certs", "create", "dan", "--dir", dir]);
  await lock.unlock();
  expect([refused.code, refused.stderr]).toEqual([3, expect.stringMatching(/is in use by/)]);
  expect((await certs("create", "dan")).code).toBe(0);
});

test("errors are reported in one line with the right exit code", async () => {
  const file = join(folder, "file");
  writeFileSync(file, "");
  const cases = [
    [await certs("create", "n2"), 1, /n2 already has a certificate: use quorate certs renew/],
    [await certs("create", "ca"), 3, /ca is reserved for the certificate authority/],
    [await certs("create", "n5=10.0.0.5:4001"), 2, /without ports/],
    [await certs("create", "bea", "--days", "999999999"), 2, /whole number from 1 to 36525/],
    [await certs("revoke", "nobody"), 3, /has no certificate for nobody/],
    [await certs("revoke", "constructor"), 3, /has no certificate for constructor/],
    [await inProcess(["certs", "renew", "--dir", join(folder, "none")]), 1, /quorate certs create/],
    [await inProcess(["certs", "create", "a", "--dir", file]), 3, /file cannot be used/],
  ] as const;
  for (const [{ code, stderr }, expected, line] of cases) {
    expect([code, stderr]).toEqual([expected, expect.stringMatching(line)]);
    expect(stderr.trim().split("\n")).toHaveLength(1);
  }
});
