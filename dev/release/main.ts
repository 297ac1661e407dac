/**
 * `make release`: writes all release artifacts and their checksums into `release`. The build is
 * reproducible.
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import about from "../../package.json" with { type: "json" };
import { packageLicenses } from "../build/licenses.ts";
import { billOfMaterials } from "../build/sbom.ts";
import { buildDebian, buildEtcdDebian } from "./debian.ts";
import { writeEtcdPackage } from "./etcd-package.ts";
import { type Architecture, buildExecutable, fetchNode } from "./executable.ts";
import { requirePinnedNode } from "./pinned-node.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const RELEASE = join(ROOT, "release");
const ARCHITECTURES: readonly Architecture[] = ["x64", "arm64"];

function run(command: string, ...args: readonly string[]): string {
  return execFileSync(command, args, { cwd: ROOT, encoding: "utf8", maxBuffer: 2 ** 26 });
}

requirePinnedNode();
const time = Number(run("git", "log", "-1", "--format=%ct"));
rmSync(RELEASE, { recursive: true, force: true });
mkdirSync(RELEASE);
for (const [script, folder] of [
  ["build", "dist"],
  ["build:client", "dist-client"],
]) {
  run("npm", "run", `${script}`);
  run("npm", "pack", `./${folder}`, "--loglevel=error", "--pack-destination", RELEASE);
}
const etcdPackage = writeEtcdPackage(join(RELEASE, "etcd"));
run("npm", "pack", etcdPackage, "--loglevel=error", "--pack-destination", RELEASE);
rmSync(etcdPackage, { recursive: true });
buildEtcdDebian(RELEASE, time);
const sameBytes = ["--owner=0", "--group=0", "--numeric-owner", "--sort=name", `--mtime=@${time}`];
// A Helm package is an archive of the chart's folder. npm's package has the name that Helm prefers.
const chart = join(RELEASE, `quorate-chart-${about.version}.tgz`);
run("tar", "-czf", chart, ...sameBytes, "-C", "deploy/helm", "quorate");
for (const arch of ARCHITECTURES) {
  const folder = join(RELEASE, arch);
  const node = fetchNode(join(folder, "node"), arch);
  const executable = await buildExecutable(folder, { arch, node: node.program });
  const licenses = `=== Node.js\n\n${readFileSync(node.license, "utf8")}\n${packageLicenses()}`;
  writeFileSync(join(folder, "LICENSES"), licenses);
  buildDebian(RELEASE, { executable, arch, licenses, time });
  // Uses a subfolder, so that unpacking the archive next to an installed etcd does not overwrite
  // it.
  mkdirSync(join(folder, "as-etcd"));
  symlinkSync("../quorate", join(folder, "as-etcd", "etcd"));
  const archive = join(RELEASE, `quorate-${about.version}-linux-${arch}.tar.gz`);
  run("tar", "-czf", archive, ...sameBytes, "-C", folder, "quorate", "as-etcd", "LICENSES");
  rmSync(folder, { recursive: true });
}
writeFileSync(join(RELEASE, `quorate-${about.version}.cdx.json`), billOfMaterials(time));
const sums = readdirSync(RELEASE).map((name) => {
  const hash = createHash("sha256").update(readFileSync(join(RELEASE, name)));
  return `${hash.digest("hex")}  ${name}\n`;
});
writeFileSync(join(RELEASE, "SHA256SUMS"), sums.join(""));
process.stdout.write(run("ls", "-l", RELEASE));
