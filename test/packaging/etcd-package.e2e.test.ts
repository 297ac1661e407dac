/** The Debian package that provides the `etcd` command, installed by dpkg into a folder. */
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { buildEtcdDebian } from "../../dev/release/debian.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const hasDpkg = spawnSync("dpkg-divert", ["--version"]).status === 0;

test.skipIf(!hasDpkg)("the package diverts an installed etcd, and restores it on purge", () => {
  const mask = process.umask();
  onTestFinished(() => void process.umask(mask));
  const root = temporaryFolder();
  const file = buildEtcdDebian(temporaryFolder(), 0);
  for (const path of ["usr/bin", "var/lib/dpkg"]) mkdirSync(join(root, path), { recursive: true });
  const etcd = join(root, "usr/bin/etcd");
  writeFileSync(etcd, "original");
  const options = [`--root=${root}`, `--log=${root}/log`, "--force-script-chrootless"];
  const dpkg = (...args: string[]) => {
    const forced = ["--force-depends", "--force-not-root", "--force-bad-path"];
    execFileSync("dpkg", [...options, ...forced, ...args], { stdio: "pipe" });
  };
  // The second installation is an upgrade.
  for (let count = 0; count < 2; count++) dpkg("--install", file);
  expect(readlinkSync(etcd)).toBe("quorate");
  expect(readFileSync(`${etcd}.distrib`, "utf8")).toBe("original");
  const override = join(root, "usr/lib/systemd/system/etcd.service.d/quorate.conf");
  expect(readFileSync(override, "utf8")).toContain("\nNotifyAccess=all\n");
  dpkg("--purge", "quorate-etcd");
  expect(readFileSync(etcd, "utf8")).toBe("original");
  expect(existsSync(override)).toBe(false);
});
