/** Reloads of certificates, and warnings about those that expire soon. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { CertsFolder } from "../../../src/server/tls/certs/folder.ts";
import { LiveCredentials } from "../../../src/server/tls/live-credentials.ts";
import { validityWarning } from "../../../src/server/tls/validity.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";
import { temporaryDirectory } from "../../support/cluster.ts";
import { until } from "../../support/until.ts";

const DAY_MS = 86_400_000;

test("an expiring CA causes a warning, unless the bundle also has a newer one", async () => {
  const path = temporaryDirectory();
  onTestFinished(() => rmSync(path, { recursive: true }));
  const [ca, cert, key] = ["ca.crt", "n1.crt", "n1.key"].map((name) => join(path, name)) as [
    string,
    string,
    string,
  ];
  await new CertsFolder(path, 365, Date.now() - 3_640 * DAY_MS).makeAuthority();
  const folder = new CertsFolder(path, 365);
  await folder.certify({ name: "n1", hosts: ["127.0.0.1"] });
  const warnings = async () => {
    const logged: string[] = [];
    const log = { info: () => {}, error: () => {}, warn: (line: string) => void logged.push(line) };
    await LiveCredentials.open({ cert, key, ca, crl: null }, log);
    return logged;
  };
  expect(await warnings()).toEqual([
    expect.stringMatching(/^the certificate .*ca\.crt expires in \d+ days: renew it$/),
  ]);
  const old = readFileSync(ca, "utf8");
  await folder.renewAuthority();
  writeFileSync(ca, `${old}${readFileSync(ca, "utf8")}`);
  expect(await warnings()).toEqual([]);
});

test("a revocation list causes a warning before it expires, until it is rewritten", async () => {
  const path = temporaryFolder();
  const folder = new CertsFolder(path, 365);
  await folder.makeAuthority();
  for (const name of ["n1", "ann"]) await folder.certify({ name, hosts: [] });
  const crl = await new CertsFolder(path, 365, Date.now() - 3_640 * DAY_MS).revoke("ann");
  const files = { cert: join(path, "n1.crt"), key: join(path, "n1.key"), ca: null, crl };
  const logged: string[] = [];
  const log = { info() {}, error() {}, warn: (line: string) => void logged.push(line) };
  await LiveCredentials.open(files, log);
  await folder.revoke("ann");
  await LiveCredentials.open(files, log);
  expect(logged).toEqual([`the revocation list ${crl} expires in 9 days: renew it`]);
});

test("a new CA outlives the certificates that it is made for", async () => {
  const folder = new CertsFolder(temporaryFolder(), 7_300);
  await folder.makeAuthority();
  expect(await folder.renewAuthority()).toBe(false);
});

test("a short-lived certificate causes a warning in the last tenth of its life", () => {
  const onDay = (day: number) =>
    validityWarning({ what: "it", from: 0, until: 30 * DAY_MS }, day * DAY_MS);
  expect([onDay(26), onDay(28)]).toEqual([null, "it expires in 2 days: renew it"]);
});

test("any failure of a reload is logged, and the old files stay in use", async () => {
  const path = temporaryFolder();
  const folder = new CertsFolder(path, 365);
  await folder.makeAuthority();
  await folder.certify({ name: "n1", hosts: [] });
  const files = { cert: join(path, "n1.crt"), key: join(path, "n1.key"), ca: null, crl: null };
  const errors: string[] = [];
  const log = { info() {}, warn() {}, error: (line: string) => void errors.push(line) };
  const live = await LiveCredentials.open(files, log);
  const reload = process.listeners("SIGHUP").at(-1);
  onTestFinished(() => void process.off("SIGHUP", reload));
  const before = live.current;
  live.onChange(() => {
    throw new Error("out of memory");
  });
  reload("SIGHUP");
  await until("the failure is logged", () => errors.length > 0);
  expect(errors).toEqual([`cannot reload ${files.cert}: out of memory; the old files stay in use`]);
  expect(live.current).toBe(before);
});
