/** The settings for TLS that `make run CERTS=certs` gives its nodes. */
import { rmSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { DevCerts } from "../../dev/local-cluster/certs.ts";
import { Certificates } from "../support/certificates.ts";
import { temporaryDirectory } from "../support/cluster.ts";

test("the client and peer ports both use the revocation list once it exists", async () => {
  const path = temporaryDirectory();
  onTestFinished(() => rmSync(path, { recursive: true }));
  const { folder } = await Certificates.make(path, ["n1", "root"]);
  const certs = new DevCerts(path);
  expect(certs.flagsOf("n1")).not.toHaveProperty("client-crl-file");
  const list = await folder.revoke("alice");
  expect(certs.flagsOf("n1")).toMatchObject({ "client-crl-file": list, "peer-crl-file": list });
});
