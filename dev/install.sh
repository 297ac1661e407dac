#!/bin/sh
# Installs the packages of a folder for the Makefile: install.sh FOLDER [--fallback]
# If it succeeds, node_modules/.bin/node runs. With --fallback, that may be the machine's Node.js.
set -eu
cd "./$1"
option=${2:-}
bin=$PWD/node_modules/.bin
# `npm start` puts this folder on the PATH, but npm itself needs a Node.js that runs.
PATH=$(printf '%s\n' "$PATH" | tr : '\n' | grep -Fvx "$bin" | paste -s -d : -)

# Every package is a development dependency, and the native parts of the tools are optional ones.
install_packages() {
  npm "$@" --ignore-scripts --include=dev --include=optional --no-audit --no-fund --loglevel=error
}

# Only this package needs its script, which downloads the program. Prints the cause of a failure.
install_pinned_node() {
  if [ "$(npm config get ignore-scripts)" = true ]; then
    echo "The pinned Node.js needs an install script, which npm's ignore-scripts forbids."
    echo "To allow only that script, run make with npm_config_ignore_scripts=false."
  elif ! npm rebuild node --loglevel=error >/dev/null || [ ! -e "$bin/node" ]; then
    echo "npm could not download the pinned Node.js. It may not exist for $(uname -sm)."
  elif ! "$bin/node" --version >/dev/null; then
    echo "The pinned Node.js does not run here. On Linux, it needs glibc and libatomic."
    echo "On Debian or Ubuntu: sudo apt install libatomic1"
  else
    return 0
  fi
  return 1
}

# npm silently omits native packages that need a newer Node.js than the one that runs npm.
install_omitted_packages() {
  [ -d node_modules/rolldown ] || return 0
  if "$bin/node" --eval 'import("rolldown")' 2>/dev/null; then return 0; fi
  (PATH=$bin:$PATH && install_packages install --no-save) ||
    echo "Tests and builds lack native packages: update Node.js, and delete node_modules." >&2
}

# Some distributions build Node.js without TypeScript, so the check is written in TypeScript.
is_node_at_least() {
  node --input-type=module-typescript --eval '
    const oldest: string = process.argv[1];
    const order = process.versions.node.localeCompare(oldest, "en", { numeric: true });
    process.exit(order >= 0 && process.features.typescript ? 0 : 1);' "$1" 2>/dev/null
}

use_machine_node() {
  oldest=$(node --print 'require("./package.json").engines.node.replace(">=", "")')
  if ! is_node_at_least "$oldest"; then
    echo "This machine's Node.js $(node --version) cannot replace it."
    echo "Fix the cause above, or install Node.js $oldest or later, with TypeScript support."
    exit 1
  fi
  mkdir -p "$bin"
  ln -s "$(node --print process.execPath)" "$bin/node"
  echo "Using this machine's Node.js $(node --version). To try again, delete node_modules."
}

echo "installing the pinned dependencies…"
install_packages ci
if install_pinned_node >&2; then
  install_omitted_packages
  exit 0
fi
rm -f "$bin/node"
if [ "$option" != --fallback ]; then
  echo "No other version can replace the Node.js of $1." >&2
  exit 1
fi
use_machine_node >&2
