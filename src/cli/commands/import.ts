/** `quorate import`: imports keys from a file or from a running etcd. */
import type { Command } from "commander";
import { openValidatedDump } from "../dumps/dump-file.ts";
import type { DumpReader } from "../dumps/dump-entry.ts";
import { interruptible } from "../exit.ts";
import { addEtcdImport } from "../etcd-import/command.ts";
import { importKeys } from "../dumps/import-keys.ts";
import { isStandardInput } from "../arguments/input.ts";
import { type CommonOptions, withCommonOptions, withSession } from "../session.ts";

interface Format {
  readonly name: string;
  readonly description: string;
  readonly notes: string;
  /** Loads the reader, so that other commands start without it. */
  readonly load: () => Promise<DumpReader>;
}

const formats: readonly Format[] = [
  {
    name: "json",
    description: "Import the output of quorate export, or of etcdctl get -w json.",
    notes: `
Each line is an object with key, value, and optionally ttl_ms or ttl (seconds). For binary data, set
key_encoding or encoding to base64. Objects may span lines, or be in one JSON array.

Examples:
  quorate import json keys.jsonl
  etcdctl get --prefix /app/ -w json | quorate import json -
  quorate export app/ -e http://old:4001 | quorate import json - -e http://new:4001`,
    load: async () => (await import("../dumps/json-lines.ts")).readJsonLines,
  },
  {
    name: "consul",
    description: "Import the output of consul kv export.",
    notes: `
Example:
  consul kv export app/ | quorate import consul -`,
    load: async () => (await import("../dumps/consul.ts")).readConsulExport,
  },
  {
    name: "redis",
    description: "Import the strings of a Redis or Valkey RDB file, with their remaining TTL.",
    notes: `
Hashes, lists and other types are skipped, as are all databases except database 0.

Example:
  redis-cli --rdb dump.rdb && quorate import redis dump.rdb`,
    load: async () => (await import("../dumps/redis.ts")).readRedisDump,
  },
];

const NOTES = `
The whole file is checked first: if it is damaged, nothing is written. An entry that cannot be
imported is reported on standard error and skipped. After an interruption, run the command again.

Exit codes: 0 success; 2 usage error; 3 the file cannot be read, or the cluster rejected a write;
4 as 3, but the last keys may have been written; 6 finished, but entries or fields were left out.`;

export function addImportCommand(program: Command): void {
  const group = program.command("import").description("Import keys from files or from etcd.");
  for (const { name, description, notes, load } of formats) {
    const command = group
      .command(name)
      .description(description)
      .argument("<file>", "the input file, plain or gzip; - is standard input");
    withCommonOptions(command)
      .addHelpText("after", notes + NOTES)
      .action((file: string, flags: CommonOptions) => {
        const hasDataOnStdin = isStandardInput(file);
        return withSession({ ...flags, hasDataOnStdin }, "write", async (session) => {
          const found = await openValidatedDump(file, await load());
          const warn = (text: string) => session.warn(hasDataOnStdin ? text : `${file}: ${text}`);
          return interruptible((signal) => importKeys({ ...session, warn }, found, signal));
        });
      });
  }
  addEtcdImport(group);
}
