/** The flags of etcd, grouped by what `quorate etcd` does with them. */
import { type EtcdFlag, etcdFlags, isObsolete } from "../../src/server/config/etcd/flags.ts";
import { flagOf } from "../../src/server/config/settings.ts";
import { code, prose, table } from "./markdown.ts";

type Named = readonly [name: string, flag: EtcdFlag];

/** Leaves out the older `experimental-` names of flags that are listed. */
function flagsThatAre(use: EtcdFlag["use"]): readonly Named[] {
  const isAlias = (name: string, flag: EtcdFlag) => {
    const plain = name.replace(/^experimental-/, "");
    return plain !== name && etcdFlags.get(plain) === flag;
  };
  return [...etcdFlags].filter(([name, flag]) => flag.use === use && !isAlias(name, flag));
}

function listOf(flags: readonly Named[]): string {
  return flags.map(([name]) => code(`--${name}`)).join(", ");
}

function settingOf(flag: EtcdFlag): string | null {
  return flag.use === "mapped" && flag.setting !== null ? flagOf(flag.setting) : null;
}

export function mappedEtcdFlags(): string {
  const isSame = ([name, flag]: Named) => settingOf(flag) === name && flag.note === "";
  const flags = flagsThatAre("mapped");
  const rows = flags
    .filter((named) => !isSame(named))
    .map(([name, flag]) => {
      const setting = settingOf(flag);
      return [code(`--${name}`), setting === null ? "" : code(`--${setting}`), prose(flag.note)];
    });
  const lead = "Each of these etcd flags sets the Quorate setting that has the same name";
  const same = `${lead}: ${listOf(flags.filter(isSame))}.`;
  return `${same}\n\n${table(["etcd flag", "Setting", "Notes"], rows)}`;
}

/** `quorate etcd --help` has the reason for each. */
export function ignoredEtcdFlags(): string {
  const flags = flagsThatAre("accepted");
  const obsolete = flags.filter(([name]) => isObsolete(name));
  const others = flags.filter(([name]) => !isObsolete(name));
  return `${listOf(others)}.\n\nThese flags are obsolete in etcd too: ${listOf(obsolete)}.`;
}

export function refusedEtcdFlags(): string {
  const flags = flagsThatAre("refused");
  const rows = [...new Set(flags.map(([, { note }]) => note))].map((reason) => {
    return [listOf(flags.filter(([, { note }]) => note === reason)), prose(reason)];
  });
  return table(["etcd flag", "Reason"], rows);
}
