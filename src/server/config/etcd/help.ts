/** What `etcd --help` and `etcd --version` print. */
import about from "../../../../package.json" with { type: "json" };
import { ETCD_VERSION } from "../../../etcd/api/backend.ts";
import { flagOf, settings } from "../settings.ts";
import { type EtcdFlag, etcdFlags } from "./flags.ts";

/** Scripts parse the first line. */
export function versionText(): string {
  return `etcd Version: ${ETCD_VERSION}
Quorate Version: ${about.version}
Node.js Version: ${process.versions.node}
OS/Arch: ${process.platform}/${process.arch}
`;
}

const USAGE = `Usage:

  etcd [flags]            Start a Quorate node with etcd's flags and ETCD_* variables.
  etcd --config-file FILE Start it with etcd's YAML file. Flags and variables are ignored.
  etcd --version          Print the version.

Settings that etcd does not have are read from QUORATE_* variables: see quorate serve --help.
`;

const HEADINGS: Readonly<Record<EtcdFlag["use"], string>> = {
  mapped: "Supported flags",
  accepted: "Flags that are accepted without effect",
  refused: "Flags that are refused, unless they have a value that changes nothing",
};

export function helpText(): string {
  const sections = Object.entries(HEADINGS).map(([use, heading]) => {
    const flags = [...etcdFlags].filter(([, flag]) => flag.use === use);
    const entries = flags.map(([name, flag]) => `  --${name} <${flag.type}>\n${describe(flag)}`);
    return `\n${heading}:\n${entries.join("")}`;
  });
  return USAGE + sections.join("");
}

function describe(flag: EtcdFlag): string {
  const key = flag.use === "mapped" ? flag.setting : null;
  const target = key === null ? [] : [`Sets --${flagOf(key)}: ${settings[key].help}`];
  const lines = [...target, flag.note].filter((line) => line !== "");
  return lines.map((line) => `    ${line}\n`).join("");
}
