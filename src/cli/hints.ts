/** Hints that map the commands and options of etcdctl and similar tools to Quorate's. */

/** Hints for unknown commands, keyed by their first one or two words. The longest match wins. */
const COMMANDS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    alarm: "use quorate status, which shows quota use, low disk space and quarantined nodes",
    compaction: "use quorate compact <revision>",
    defrag: "Quorate needs no defragmentation; quorate compact <revision> discards history",
    elect: "use quorate lock <name> -- <program>",
    endpoint: "use quorate status",
    health: "use quorate status",
    incr: "use quorate increment <key>",
    keys: "use quorate list [prefix] --keys-only",
    kv: "use quorate get, put, del or list",
    "lease timetolive": "use quorate lease get <id>",
    "make-mirror": "use quorate import etcd --from <url> --follow",
    "member update": "use quorate member move <name> <peer-url>",
    members: "use quorate member list",
    "move-leader": "use quorate leader transfer <name>",
    "role add": "use quorate role set <name> --read-write <prefix>",
    "role grant-permission": "use quorate role grant <name> <right> <prefix>",
    "role revoke-permission": "use quorate role revoke <name> <prefix>",
    snapshot: "use quorate backup <file> or quorate restore <file>",
    "snapshot restore": "use quorate restore <file>",
    "snapshot save": "use quorate backup <file>",
    "snapshot status": "quorate backup and restore verify the file; see also quorate inspect",
    ttl: "use quorate get <key> --ttl",
    "user add": "use quorate user set <name> --password",
    "user grant-role": "use quorate user grant <name> <role>",
    "user passwd": "use quorate user set <name> --password",
    "user revoke-role": "use quorate user revoke <name> <role>",
    version: "use quorate --version",
  }),
);

/** Hints for unknown options, keyed by `option` or by `command option`. */
const OPTIONS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    "--command-timeout": "use --timeout",
    "--dial-timeout": "use --timeout",
    "--password": "use --user <name:password>, or --user <name> to be prompted",
    "--write-out": "use --output table, json or raw",
    "-w": "use --output table, json or raw",
    "get --count-only": "use quorate list <prefix> --count",
    "get --keys-only": "use quorate list <prefix> --keys-only",
    "get --limit": "use quorate list <prefix> --limit <n>",
    "get --prefix": "use quorate list <prefix>",
    "get --print-value-only": "use --output raw",
    "get --rev": "use --revision",
    "lease get --keys": "the keys are always shown",
    "lease keep-alive --once": "use quorate lease renew <id>",
    "list --count-only": "use --count",
    "list --prefix": "use quorate list <prefix>",
    "list --rev": "use --revision",
    "member add --peer-urls": "use quorate member add <name> <peer-url>",
    "put --prev-kv": "use --prev",
    "role grant --prefix": "a prefix is the default; --exact selects one key",
    "role revoke --prefix": "a prefix is the default; --exact selects one key",
    "status --cluster": "use quorate top or quorate member list",
    "watch --prev-kv": "use --prev",
    "watch --rev": "use --since <revision>, which starts after that revision",
  }),
);

/** Returns the hint for an unknown command. `words` are the arguments after `quorate`. */
export function commandHint(words: readonly string[]): string | undefined {
  return COMMANDS.get(words.slice(0, 2).join(" ")) ?? COMMANDS.get(words[0] ?? "");
}

/** Returns the hint for an unknown option. `names` is the command path after `quorate`. */
export function optionHint(names: readonly string[], option: string): string | undefined {
  return OPTIONS.get([...names, option].join(" ")) ?? OPTIONS.get(option);
}
