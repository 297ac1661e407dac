/** The self-signed certificates of `--auto-tls`. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { autoTlsFiles } from "../../../src/server/tls/auto-tls.ts";
import { validityPeriod, selfSign } from "../../../src/server/tls/certs/authority.ts";
import { temporaryFolder } from "../bootstrap/data-dirs.ts";

test.each(["cert", "key"])(
  "the generated certificate is reused, unless its %s file is empty",
  async (file) => {
    const urls = { clientUrls: ["https://localhost:1"], peerUrls: [] };
    const config = { name: "n1", dataDir: temporaryFolder(), autoTlsDays: 365, ...urls };
    const files = await autoTlsFiles(config);
    const first = readFileSync(files.cert, "utf8");
    await autoTlsFiles(config);
    expect(readFileSync(files.cert, "utf8")).toBe(first);
    writeFileSync(files[file], "");
    await autoTlsFiles(config);
    const certificate = new X509Certificate(readFileSync(files.cert));
    expect(certificate.checkPrivateKey(createPrivateKey(readFileSync(files.key)))).toBe(true);
  },
);

describe("automatic TLS with etcd's file names", () => {
  function setUp() {
    const dataDir = temporaryFolder();
    const clientListen = [{ host: "10.0.0.1", port: 1, isTls: true }];
    const addresses = { clientUrls: [], peerUrls: [], clientListen, peerListen: [] };
    const config = { name: "n1", dataDir, autoTlsDays: 365, ...addresses };
    const folder = join(dataDir, "fixtures", "client");
    const open = () => autoTlsFiles({ ...config, usesEtcdCertificateFiles: true }, "client");
    return { config, folder, open, cert: join(folder, "cert.pem") };
  }

  test("a new certificate names the listen address", async () => {
    const { open, cert } = setUp();
    expect((await open()).cert).toBe(cert);
    expect(new X509Certificate(readFileSync(cert)).checkIP("10.0.0.1")).toBe("10.0.0.1");
  });

  test.each([
    [1, true],
    [-0.5, false],
  ])(
    "a certificate for another host with %d days left (expected to be kept: %s)",
    async (days, isKept) => {
      const { open, folder, cert } = setUp();
      const old = await selfSign({ name: "old", hosts: ["old"] }, validityPeriod(days));
      mkdirSync(folder, { recursive: true });
      writeFileSync(cert, old.certificate);
      writeFileSync(join(folder, "key.pem"), old.key);
      expect(readFileSync((await open()).cert, "utf8") === old.certificate).toBe(isKept);
    },
  );

  test("the certificate that version 0.2.0 served stays in use", async () => {
    const { config, open, cert } = setUp();
    const served = readFileSync((await autoTlsFiles(config, "client")).cert, "utf8");
    expect(readFileSync((await open()).cert, "utf8")).toBe(served);
    expect(existsSync(cert)).toBe(true);
  });
});
