/** `quorate import`: brings keys from a file, or from an etcd that goes on serving. */
import type { Command } from "commander";
import { keysOfConsul } from "./dumps/consul.ts";
import { checkedDump } from "./dumps/dump-file.ts";
import type { DumpReader } from "./dumps/found.ts";
import { keysOfLines } from "./dumps/json-lines.ts";
import { keysOfRedis } from "./dumps/redis.ts";
import { interruptible } from "./exit.ts";
import { addEtcdImport } from "./import-etcd.ts";
import { importKeys } from "./import-keys.ts";
import { isStandardInput } from "./input.ts";
import { type CommonOptions, withCommonOptions, withSession } from "./session.ts";

interface Format {
  readonly name: string;
  readonly description: string;
  readonly notes: string;
  readonly read: DumpReader;
}

const formats: readonly Format[] = [
  {
    name: "json",
    description: "Set the keys of a file that quorate export has written.",
    notes: `
Each line is an object with key and value, and may have ttl_ms, or ttl in seconds. Where one is not
UTF-8, it is in base64, and key_encoding or encoding says so. An array of such objects works too.

Examples:
  quorate import json keys.jsonl
  quorate export app/ -e http://old:4001 | quorate import json - -e http://new:4001`,
    read: keysOfLines,
  },
  {
    name: "consul",
    description: "Set the keys of a file that consul kv export has written.",
    notes: `
Example:
  consul kv export app/ | quorate import consul -`,
    read: keysOfConsul,
  },
  {
    name: "redis",
    description: "Set the strings of a dump of Redis or Valkey, with the time that they have left.",
    notes: `
Hashes, lists and other kinds are left out, as are all databases but the first.

Example:
  redis-cli --rdb dump.rdb && quorate import redis dump.rdb`,
    read: keysOfRedis,
  },
];

const NOTES = `
The whole file is checked first: if it is damaged, nothing is written. An entry that cannot be
imported is reported on standard error and left out. After an interruption, run the command again.

Exit codes: 0 done; 2 wrong usage; 3 the file cannot be read, or the cluster refuses; 4 as 3, and
the last keys may have been set; 6 done, but some keys are left out.`;

export function addImportCommand(program: Command): void {
  const group = program.command("import").description("Bring keys from files and other systems.");
  for (const { name, description, notes, read } of formats) {
    const command = group
      .command(name)
      .description(description)
      .argument("<file>", "the file; - is standard input");
    withCommonOptions(command)
      .addHelpText("after", notes + NOTES)
      .action((file: string, flags: CommonOptions) => {
        const hasDataOnStdin = isStandardInput(file);
        return withSession({ ...flags, hasDataOnStdin }, "write", async (session) => {
          const found = await checkedDump(file, read);
          const warn = (text: string) => session.warn(hasDataOnStdin ? text : `${file}: ${text}`);
          return interruptible((signal) => importKeys({ ...session, warn }, found, signal));
        });
      });
  }
  addEtcdImport(group);
}
