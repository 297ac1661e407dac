/** The self-signed certificates of `--auto-tls`. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test, vi } from "vitest";
import { autoTlsFiles, renewAutoTls } from "../../../src/server/tls/auto-tls.ts";
import { validityPeriod, selfSign } from "../../../src/server/tls/certs/authority.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

const log = { warn: () => {} };

test.each(["cert", "key"])(
  "the generated certificate is reused, unless its %s file is empty",
  async (file) => {
    const urls = { clientUrls: ["https://localhost:1"], peerUrls: [] };
    const config = {
      name: "n1",
      dataDir: temporaryFolder(),
      autoTls: true,
      autoTlsDays: 365,
      ...urls,
    };
    const files = await autoTlsFiles({ config, log });
    const first = readFileSync(files.cert, "utf8");
    await autoTlsFiles({ config, log });
    expect(readFileSync(files.cert, "utf8")).toBe(first);
    writeFileSync(files[file], "");
    await autoTlsFiles({ config, log });
    const certificate = new X509Certificate(readFileSync(files.cert));
    expect(certificate.checkPrivateKey(createPrivateKey(readFileSync(files.key)))).toBe(true);
  },
);

describe("automatic TLS with etcd's file names", () => {
  function setUp() {
    const dataDir = temporaryFolder();
    const clientListen = [{ host: "10.0.0.1", port: 1, isTls: true }];
    const addresses = { clientUrls: [], peerUrls: [], clientListen, peerListen: [] };
    const config = { name: "n1", dataDir, autoTls: true, autoTlsDays: 365, ...addresses };
    const folder = join(dataDir, "fixtures", "client");
    const open = () =>
      autoTlsFiles({ config: { ...config, usesEtcdCertificateFiles: true }, log }, "client");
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
    const served = readFileSync((await autoTlsFiles({ config, log }, "client")).cert, "utf8");
    expect(readFileSync((await open()).cert, "utf8")).toBe(served);
    expect(existsSync(cert)).toBe(true);
  });
});

describe("renewal", () => {
  async function withDaysLeft(days: number, autoTls: boolean) {
    const config = {
      name: "n1",
      dataDir: temporaryFolder(),
      clientUrls: [],
      peerUrls: [],
      autoTls,
    };
    const files = await autoTlsFiles({ config: { ...config, autoTlsDays: days }, log }, "peer");
    const warnings: string[] = [];
    const warn = (line: string) => warnings.push(line);
    const read = () => new X509Certificate(readFileSync(files.cert));
    return {
      auto: { config: { ...config, autoTlsDays: 365 }, log: { warn } },
      files,
      read,
      warnings,
    };
  }

  test.each([
    ["keeps a certificate that clients may trust", 1, true, true, []],
    ["reports that it replaces an expired certificate", -0.5, true, false, [/replaced .*node.crt/]],
    ["replaces a certificate for peers alone early", 100, false, false, []],
  ])("a start %s", async (_, days, autoTls, isKept, expected) => {
    const { auto, read, warnings } = await withDaysLeft(days, autoTls);
    const before = read();
    await autoTlsFiles(auto, "peer");
    expect(read().raw.equals(before.raw)).toBe(isKept);
    expect(warnings).toEqual(expected.map((line) => expect.stringMatching(line)));
  });

  test("a clock that is briefly ahead leaves a valid certificate, and the old one", async () => {
    const { auto, files, read } = await withDaysLeft(365, true);
    const served = read();
    const clock = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 400 * 86_400_000);
    await renewAutoTls(auto, "client", served).finally(() => clock.mockRestore());
    expect(+read().validFromDate).toBeLessThan(Date.now());
    const old = new X509Certificate(readFileSync(files.cert.replace("node.", "old-node.")));
    expect(old.fingerprint).toBe(served.fingerprint);
  });

  test("a running node reports a failed replacement, and tries again", async () => {
    const { auto, files, read, warnings } = await withDaysLeft(0, true);
    const served = read();
    rmSync(files.key);
    mkdirSync(files.key);
    await renewAutoTls(auto, "client", served);
    expect(warnings.join()).toMatch(/^cannot replace/);
    rmSync(files.key, { recursive: true });
    await renewAutoTls(auto, "client", served);
    expect(read().validToDate > served.validToDate).toBe(true);
  });
});
