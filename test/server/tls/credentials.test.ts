/** TLS files that would fail later are rejected when they are loaded. */
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { CertsFolder } from "../../../src/server/tls/certs/folder.ts";
import { readTlsFiles } from "../../../src/cli/arguments/tls-flags.ts";
import { readCredentials } from "../../../src/server/tls/credentials.ts";
import { SAVED_AS } from "../../support/text-encodings.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const BRAINPOOL = `-----BEGIN CERTIFICATE-----
MIIBkTCCATagAwIBAgIUMIwgJv/YRzVm3ShSH4F7xnrUwvMwCgYIKoZIzj0EAwIw
HTEbMBkGA1UEAwwSQ0EgYnJhaW5wb29sUDI1NnIxMB4XDTI2MTIyMzA0MzQ0M1oX
DTI3MDQwMTA0MzQ0M1owHTEbMBkGA1UEAwwSQ0EgYnJhaW5wb29sUDI1NnIxMFow
FAYHKoZIzj0CAQYJKyQDAwIIAQEHA0IABDyFBuHoFnCoybS0CGFZxTqo6kqgL0Ow
LSw7Z5mVllVvNHC5f7CMmszgPulKmRNa08+5xO5vy3YHZUUyfTPOWEGjUzBRMB0G
A1UdDgQWBBQD+7hg3IfCrRtIseNaENYkKaG4UTAfBgNVHSMEGDAWgBQD+7hg3IfC
rRtIseNaENYkKaG4UTAPBgNVHRMBAf8EBTADAQH/MAoGCCqGSM49BAMCA0kAMEYC
IQCeZCkUUZ3ga3/j6UiFW57HavwBJDHtHMw1PcIluvZLXwIhAJKvOM236nkMJj0r
WyB6WfxPAjUCQ9ArlWo8UwrlvAPt
-----END CERTIFICATE-----`;

test("a CA whose key would crash Node.js is ignored in a bundle, and refused alone", async () => {
  const path = mkdtempSync(join(tmpdir(), "quorate-tls-"));
  onTestFinished(() => rmSync(path, { recursive: true }));
  const folder = new CertsFolder(path, 9);
  await folder.makeAuthority();
  await folder.certify({ name: "n1", hosts: ["n1"] });
  const own = { cert: join(path, "n1.crt"), key: join(path, "n1.key"), crl: null };
  const ca = join(path, "ca.crt");
  const { options: before } = readCredentials({ ...own, ca });
  writeFileSync(ca, BRAINPOOL, { flag: "a" });
  const { options, problems } = readCredentials({ ...own, ca });
  expect(String(options.ca).trim()).toBe(String(before.ca).trim());
  expect(problems).toEqual([
    expect.stringMatching(/ca\.crt is ignored: it has a key on brainpool/),
  ]);
  writeFileSync(ca, BRAINPOOL);
  expect(() => readCredentials({ ...own, ca })).toThrow(/ca\.crt has a key on brainpoolP256r1/);
});

/** Creates a node's certificate files. Also returns the PEM text of the CA. */
async function filesOfNode() {
  const path = temporaryFolder();
  const folder = new CertsFolder(path, 9);
  await folder.makeAuthority();
  await folder.certify({ name: "n1", hosts: ["n1"] });
  const at = (name: string) => join(path, name);
  const files = { cert: at("n1.crt"), key: at("n1.key"), ca: at("ca.crt"), crl: null };
  return { folder, files, authority: readFileSync(files.ca, "utf8").trim() };
}

test.each(SAVED_AS)("PEM files are read with %s", async (_, save) => {
  const { folder, files, authority } = await filesOfNode();
  for (const file of [files.cert, files.key, files.ca]) {
    writeFileSync(file, save(readFileSync(file, "utf8")));
  }
  expect(String(readCredentials(files).options.ca).trim()).toBe(authority);
  expect(readTlsFiles({ cacert: files.ca }).ca?.trim()).toBe(authority);
  expect(await folder.renewAuthority()).toBe(false);
});

test("concatenated CA certificates are separated, and a truncated one is refused", async () => {
  const { files, authority } = await filesOfNode();
  writeFileSync(files.ca, authority + authority);
  expect(readCredentials(files).options.ca).toBe(`${authority}\n${authority}`);
  writeFileSync(files.ca, authority + authority.slice(0, 100));
  expect(() => readCredentials(files)).toThrow(/ca\.crt is truncated/);
});

test("DER files and passphrase-protected keys are refused with advice", async () => {
  const { files, authority } = await filesOfNode();
  writeFileSync(files.ca, new X509Certificate(authority).raw);
  const advice = /ca\.crt is not PEM.* openssl x509 -inform DER/;
  expect(() => readTlsFiles({ cacert: files.ca })).toThrow(advice);
  expect(() => readCredentials(files)).toThrow(advice);
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  for (const type of ["pkcs8", "sec1"] as const) {
    const encrypted = { type, format: "pem", cipher: "aes-256-cbc", passphrase: "pw" } as const;
    writeFileSync(files.key, privateKey.export(encrypted));
    expect(() => readCredentials(files)).toThrow(/n1\.key has a passphrase/);
  }
});

test("a certificate that is commented out in a bundle is ignored", async () => {
  const { files, authority } = await filesOfNode();
  writeFileSync(files.ca, `${BRAINPOOL.trim().replace(/^/gm, "# ")}\n${authority}\n`);
  expect(readCredentials(files).options.ca).toContain(authority);
});
