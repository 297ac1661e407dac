#!/bin/sh
# Installs what a checkout needs: install.sh all|node|oldest
#
#   all     The packages, and then Node.js. The Makefile runs this.
#   node    node_modules/.bin/node: the pinned Node.js, or else the machine's. npm runs this.
#   oldest  The Node.js of dev/oldest-node.
#
# Node.js is not a dependency of the project, because npm would fail on a platform that lacks it.
set -eu
bin=$PWD/node_modules/.bin
# npm's scripts have this folder on the PATH, but npm itself needs a Node.js that runs.
PATH=$(printf '%s\n' "$PATH" | tr : '\n' | grep -Fvx "$bin" | paste -s -d : -)

# Every package is a development dependency, and the native parts of the tools are optional ones.
install_packages() {
  npm "$@" --include=dev --include=optional --no-audit --no-fund --loglevel=error
}

# Installs the package `node` in a folder that depends only on it. Prints the cause of a failure.
download_node() {
  log=$1/install.log
  program=$1/node_modules/.bin/node
  if [ "$(npm config get ignore-scripts)" = true ]; then
    echo "The pinned Node.js needs an install script, which npm's ignore-scripts forbids."
    echo "To allow only that script, run make with npm_config_ignore_scripts=false."
  elif ! (cd "./$1" && install_packages ci) >"$log" 2>&1 || [ ! -e "$program" ]; then
    echo "npm could not download the pinned Node.js. It may not exist for $(uname -sm): see $log."
  elif ! "$program" --version >>"$log" 2>&1; then
    echo "The pinned Node.js does not run here. On Linux, it needs glibc and libatomic."
    echo "On Debian or Ubuntu: sudo apt install libatomic1"
  else
    return 0
  fi
  return 1
}

# Some distributions build Node.js without TypeScript, so the check is written in TypeScript.
# Versions 23.0 to 23.7 lack Zstandard, without which a node cannot start.
is_node_at_least() {
  node --input-type=module-typescript --eval '
    const oldest: string = process.argv[1];
    const order = process.versions.node.localeCompare(oldest, "en", { numeric: true });
    const hasZstandard = "createZstdDecompress" in process.getBuiltinModule("node:zlib");
    process.exit(order >= 0 && hasZstandard && process.features.typescript ? 0 : 1);' "$1" 2>/dev/null
}

use_machine_node() {
  oldest=$(node --print 'require("./package.json").engines.node.match(/[\d.]+/)[0]')
  if ! is_node_at_least "$oldest"; then
    echo "This machine's Node.js $(node --version) cannot replace it."
    echo "Fix the cause above, or install Node.js $oldest or later (not 23.0 to 23.7), with TypeScript support."
    exit 1
  fi
  ln -s "$(node --print process.execPath)" "$bin/node"
  echo "Using this machine's Node.js $(node --version). To try again, delete node_modules."
}

install_node() {
  pinned=$(node --print 'require("./dev/pinned-node/package.json").devDependencies.node')
  [ "$("$bin/node" --version 2>/dev/null)" != "v$pinned" ] || return 0
  echo "installing Node.js ${pinned}…"
  # `npm install` keeps a folder whose name starts with a dot.
  mkdir -p "$bin" node_modules/.pinned-node
  cp dev/pinned-node/package*.json node_modules/.pinned-node
  rm -f "$bin/node"
  if download_node node_modules/.pinned-node; then
    ln -s ../.pinned-node/node_modules/.bin/node "$bin/node"
  else
    use_machine_node
  fi
}

# npm silently omits native packages that need a newer Node.js than the one that runs npm.
install_omitted_packages() {
  [ -d node_modules/rolldown ] || return 0
  if "$bin/node" --eval 'import("rolldown")' 2>/dev/null; then return 0; fi
  (PATH=$bin:$PATH && install_packages install --no-save --ignore-scripts) ||
    echo "Tests and builds lack native packages: update Node.js, and delete node_modules." >&2
}

case $1 in
  all)
    echo "installing the pinned dependencies…"
    install_packages ci --ignore-scripts
    install_node >&2
    install_omitted_packages
    ;;
  node)
    install_node >&2
    ;;
  oldest)
    if ! download_node dev/oldest-node >&2; then
      echo "No other version can replace the Node.js of dev/oldest-node." >&2
      exit 1
    fi
    ;;
esac
