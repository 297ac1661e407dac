// Builds the program when npm installs it from git or from a folder, where npm runs only the
// `prepare` script. npm also runs that script after each install in a checkout, which does not need
// `dist`. This file is JavaScript, because it runs before the pinned Node.js is installed.
import { execSync } from "node:child_process";
import { existsSync, mkdirSync, realpathSync, unlinkSync } from "node:fs";
import { join, sep } from "node:path";

const { env } = process;

/** npm has cloned the repository into its cache, and deletes the clone after packing it. */
const isClone = process.cwd().includes(`${sep}_cacache${sep}tmp${sep}`);
/** npm sets this variable while it installs the dependencies of the clone, before it packs that. */
const isBeforePacking = isClone && env["_PACOTE_NO_PREPARE_"] !== undefined;

function npm(command) {
  // Drops the settings inherited from a global install, because `npm ci` runs this script again.
  const local = { ...env, npm_config_global: "false", npm_config_location: "project" };
  delete local.npm_package_resolved;
  execSync(`npm ${command}`, { env: local, stdio: "inherit" });
}

/**
 * With --global, npm links the clone into the global folder instead of installing the clone's
 * dependencies. It would then unpack the program through that link, and delete it with the clone.
 */
function replaceLinkToClone() {
  const lib = process.platform === "win32" ? "" : "lib";
  const prefix = env["npm_config_global_prefix"] ?? "";
  const target = join(prefix, lib, "node_modules", env["npm_package_name"]);
  if (!existsSync(target) || realpathSync(target) !== realpathSync(".")) return;
  unlinkSync(target);
  mkdirSync(target);
}

if (env["npm_package_resolved"] !== undefined && !isBeforePacking) {
  if (isClone) replaceLinkToClone();
  if (!existsSync("dist")) {
    if (!existsSync("node_modules")) npm("ci --prefix . --include=dev --no-audit --no-fund");
    npm("run build --prefix .");
  }
}
