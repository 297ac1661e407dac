// npm's `prepare` script. After an install in a checkout, it provides Node.js. When npm installs
// the program from git or from a folder, it also builds it, because npm runs no other script there.
// This file is JavaScript, because it runs before the pinned Node.js is installed.
import { execSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, realpathSync, unlinkSync } from "node:fs";
import { join, sep } from "node:path";

const { env } = process;

/** npm has cloned the repository into its cache, and deletes the clone after packing it. */
const isClone = process.cwd().includes(`${sep}_cacache${sep}tmp${sep}`);
/** npm sets this variable while it installs the dependencies of the clone, before it packs that. */
const isBeforePacking = isClone && env["_PACOTE_NO_PREPARE_"] !== undefined;

/** Drops the settings that a global install has passed down. */
const options = {
  env: { ...env, npm_config_global: "false", npm_config_location: "project" },
  stdio: "inherit",
};

function npm(command) {
  execSync(`npm ${command}`, options);
}

/** Returns false if there is no supported Node.js. The script has then printed the remedy. */
function provideNode() {
  // Windows has no shell for the script, and uses its own Node.js.
  if (process.platform === "win32") return true;
  return spawnSync("sh", ["dev/install.sh", "node"], options).status === 0;
}

function hasDependencies() {
  const { devDependencies = {} } = JSON.parse(readFileSync("package.json", "utf8"));
  return Object.keys(devDependencies).every((name) => existsSync(join("node_modules", name)));
}

function build() {
  if (!hasDependencies()) npm("ci --prefix . --include=dev --ignore-scripts --no-audit --no-fund");
  if (!provideNode()) process.exit(1);
  npm("run build --prefix .");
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

function prepare() {
  if (isBeforePacking) return;
  if (env["npm_package_resolved"] !== undefined) {
    if (isClone) replaceLinkToClone();
    if (!existsSync("dist")) build();
  } else if (hasDependencies()) {
    // Without Node.js, the packages are still usable, and make tries again.
    provideNode();
  }
}

prepare();
