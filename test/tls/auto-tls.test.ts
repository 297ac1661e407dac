/** The certificate that a node makes for itself. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { autoFiles } from "../../src/tls/auto-tls.ts";
import { temporaryFolder } from "../bootstrap/data-dirs.ts";

test.each(["cert", "key"])("it is kept, but replaced if its %s file is empty", async (file) => {
  const urls = { clientUrls: ["https://localhost:1"], peerUrls: [] };
  const config = { name: "n1", dataDir: temporaryFolder(), autoTlsDays: 365, ...urls };
  const files = await autoFiles(config);
  const first = readFileSync(files.cert, "utf8");
  await autoFiles(config);
  expect(readFileSync(files.cert, "utf8")).toBe(first);
  writeFileSync(files[file], "");
  await autoFiles(config);
  const certificate = new X509Certificate(readFileSync(files.cert));
  expect(certificate.checkPrivateKey(createPrivateKey(readFileSync(files.key)))).toBe(true);
});
