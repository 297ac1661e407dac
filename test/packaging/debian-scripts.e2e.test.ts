/** The maintainer scripts of the Debian package, in a temporary root with stubs for its tools. */
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import { GIVE_UP } from "../../src/server/bootstrap/swap/advice.ts";
import { canMount, SmallDisk } from "../support/small-disk.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const ROOT = join(import.meta.dirname, "../..");
const WANTS = "etc/systemd/system/multi-user.target.wants";

let root: string;

beforeEach(() => {
  root = temporaryFolder();
  for (const folder of ["bin", "run/systemd/system", "var/lib", WANTS]) {
    mkdirSync(join(root, folder), { recursive: true });
  }
  for (const tool of ["systemctl", "deb-systemd-invoke", "adduser", "getent", "userdel"]) {
    writeFileSync(join(root, "bin", tool), `#!/bin/sh\necho ${tool} "$@"\n`, { mode: 0o755 });
  }
});

/** Runs a script with its absolute paths moved below the root. Returns its output. */
function run(script: string, ...args: string[]): string {
  const text = readFileSync(join(ROOT, "deploy/debian", script), "utf8");
  const moved = text.replace(/ \/(?=(var|etc|run)\/)/g, ` ${root}/`);
  const env = { PATH: `${join(root, "bin")}:${process.env["PATH"]}` };
  const { status, stdout, stderr } = spawnSync("sh", ["-c", moved, script, ...args], { env });
  expect(status, String(stderr)).toBe(0);
  return String(stdout) + String(stderr);
}

test("removal stops the service, and only a purge disables it", () => {
  symlinkSync("unit", join(root, WANTS, "quorate.service"));
  const removal = run("prerm", "remove") + run("postrm", "remove");
  expect(removal).toContain("stop quorate.service");
  expect(removal).not.toContain("disable");
  expect(run("postinst", "configure", "0.2.0")).toContain("restart quorate.service");
  expect(readdirSync(join(root, WANTS))).toEqual(["quorate.service"]);
  run("postrm", "purge");
  expect(readdirSync(join(root, WANTS))).toEqual([]);
});

test.skipIf(!canMount())("a purge empties a data directory that is a mount point", () => {
  const data = join(root, "var/lib/quorate");
  const disk = new SmallDisk(data, 1);
  onTestFinished(() => disk[Symbol.dispose]());
  writeFileSync(join(data, "identity.json"), "{}");
  expect(run("postrm", "purge")).toContain("userdel quorate");
  expect(readdirSync(data)).toEqual([]);
});

test("removing quorate-etcd names the next step for each state, and an upgrade does not", () => {
  const message = run("etcd/prerm", "remove").replaceAll(/\s+/g, " ");
  expect(message).toContain(GIVE_UP.split(". ")[0]);
  expect(message).toMatch(/start Quorate on every voter.*quorate etcd-snapshot/);
  expect(run("etcd/prerm", "upgrade", "0.4.0")).toBe("");
});
