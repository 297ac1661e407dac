/** Hints for the habits of etcdctl, Consul and Redis: their commands, options and wildcards. */
import type { Command } from "commander";

/** Hints for unknown commands, keyed by their first one or two words. The longest match wins. */
const COMMANDS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    alarm: "use quorate status, which shows alarms, quota use and quarantined nodes",
    compaction: "use quorate compact <revision>",
    dbsize: "use quorate list --count",
    decr: "use quorate increment <key> -1",
    decrby: "use quorate increment <key> -<n>",
    decrement: "use quorate increment <key> -1",
    defrag: "Quorate needs no defragmentation; quorate compact <revision> discards history",
    elect: "use quorate lock <name> -- <program>",
    endpoint: "use quorate status",
    exists: "use quorate get <key>, which exits with 1 if there is no such key",
    expire: "use quorate put <key> <value> --ttl <time>",
    flushall: "use quorate del --all",
    flushdb: "use quorate del --all",
    getset: "use quorate put <key> <value> --prev",
    health: "use quorate status",
    incr: "use quorate increment <key>",
    incrby: "use quorate increment <key> <n>",
    info: "use quorate status",
    keys: "use quorate list [prefix] --keys-only",
    kv: "use quorate get, put, del or list",
    "lease timetolive": "use quorate lease get <id>",
    lpush: "Quorate has no lists; use one key for each item",
    "make-mirror": "use quorate import etcd --from <url> --follow",
    "member update": "use quorate member move <name> <peer-url>",
    members: "use quorate member list",
    mget: "use quorate list <prefix>, or quorate txn with several get operations",
    monitor: "use quorate watch --prefix ''",
    "move-leader": "use quorate leader transfer <name>",
    mset: "use quorate txn with several put operations",
    persist: "use quorate put <key> <value>, which removes the time to live",
    ping: "use quorate status",
    "role add": "use quorate role set <name> --read-write <prefix>",
    "role grant-permission": "use quorate role grant <name> <right> <prefix>",
    "role revoke-permission": "use quorate role revoke <name> <prefix>",
    rpush: "Quorate has no lists; use one key for each item",
    scan: "use quorate list [prefix] --keys-only",
    session: "use quorate lease",
    setex: "use quorate put <key> <value> --ttl <time>",
    setnx: "use quorate put <key> <value> --if-version 0",
    snapshot: "use quorate backup <file> or quorate restore <file>",
    "snapshot restore": "use quorate restore <file>",
    "snapshot save": "use quorate backup <file>",
    "snapshot status": "quorate backup and restore verify the file; see also quorate inspect",
    subscribe: "use quorate watch <key>",
    ttl: "use quorate get <key> --ttl",
    unlock: "a lock is released when its program exits; quorate lock list shows the holder",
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
    "del --recurse": "use --prefix <text>",
    "get --count-only": "use quorate list <prefix> --count",
    "get --keys-only": "use quorate list <prefix> --keys-only",
    "get --limit": "use quorate list <prefix> --limit <n>",
    "get --prefix": "use quorate list <prefix>",
    "get --print-value-only": "use --output raw",
    "get --recurse": "use quorate list <prefix>",
    "get --rev": "use --revision",
    "lease get --keys": "the keys are always shown",
    "lease keep-alive --once": "use quorate lease renew <id>",
    "list --count-only": "use --count",
    "list --prefix": "use quorate list <prefix>",
    "list --rev": "use --revision",
    "member add --peer-urls": "use quorate member add <name> <peer-url>",
    "put --ignore-lease": "use --keep-ttl",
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
  // Redis commands are often typed in upper case.
  const [first = "", second] = words.map((word) => word.toLowerCase());
  return COMMANDS.get(`${first} ${second}`) ?? COMMANDS.get(first);
}

/** Returns the hint for an unknown option. `names` is the command path after `quorate`. */
export function optionHint(names: readonly string[], option: string): string | undefined {
  return OPTIONS.get([...names, option].join(" ")) ?? OPTIONS.get(option);
}

/** Returns a warning for each key or prefix of a parsed command that ends like a pattern. */
export function wildcardWarnings(command: Command): string[] {
  const values = command.processedArgs as readonly unknown[];
  const given = [
    ...command.registeredArguments.map((argument, at) => [argument.name(), values[at]] as const),
    ...command.options
      .filter(({ flags }) => /^--prefix |<prefix>$/.test(flags))
      .map((option) => ["prefix", command.getOptionValue(option.attributeName())] as const),
  ];
  return given.flatMap(([name, value]: readonly [string, unknown]) => {
    if (name !== "key" && name !== "prefix") return [];
    const texts = [value].flat().filter((each) => typeof each === "string");
    return texts.filter((text) => text.endsWith("*")).map((text) => wildcardWarning(name, text));
  });
}

function wildcardWarning(name: "key" | "prefix", text: string): string {
  const problem = `the * in ${text} is part of the ${name}, not a wildcard`;
  const prefix = text.replace(/\*+$/, "") || "''";
  return `${problem}: the prefix ${prefix} selects all keys that begin with it`;
}
