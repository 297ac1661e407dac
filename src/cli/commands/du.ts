/** `quorate du`: shows which prefixes use the space, in a cluster or in a file. */
import { type Command, Option } from "commander";
import type { Usage } from "../../client/index.ts";
import { integerParser, readName } from "../arguments/argument-parsers.ts";
import { explainSpace, spaceOfCluster } from "../du/du-space.ts";
import { identityOption, requireBackupForIdentity } from "../arguments/global-options.ts";
import { checkArguments } from "../arguments/input.ts";
import { displayPrefix, prefixBytes, prefixToJson } from "../output/named-prefix.ts";
import { runOffline, withTunedHeap } from "../offline-command.ts";
import type { Output } from "../output/output.ts";
import { type CommonOptions, warn, warnIfEmpty, withExamples, withSession } from "../session.ts";
import { pluralize, formatSize } from "../output/units.ts";

const DEPTH_MAX = 16;
const CHILDREN_MAX = 1_000;

interface Flags extends CommonOptions {
  readonly depth: number;
  readonly file?: string;
  readonly identity?: string;
}

export function addDuCommand(program: Command): void {
  const command = program
    .command("du")
    .description("Show the keys, bytes and history of each child of a prefix, largest first.")
    .argument("[prefix]", "the prefix, whose children end at the next slash (default: all keys)")
    .addOption(
      new Option("--depth <n>", "how many levels below the prefix the children are")
        .default(1)
        .argParser(integerParser(1, DEPTH_MAX)),
    )
    .option(
      "--file <path>",
      "load a backup or an etcd snapshot into memory, without a server",
      readName,
    )
    .addOption(identityOption());
  withExamples(
    command,
    "quorate du /registry/",
    "quorate du /registry/ --depth 2 --file etcd-snapshot.db",
  ).action((given: string | undefined, { depth, file, identity, ...flags }: Flags) => {
    requireBackupForIdentity(command, "file");
    const query = { prefix: given ?? "", depth, limit: CHILDREN_MAX };
    const isOverview = ({ format }: Output): boolean => query.prefix === "" && format === "table";
    if (file === undefined) {
      return withSession(flags, "read", async ({ client, caller, output }) => {
        await printUsage(await client.usage(query), output);
        explainSpace(await spaceOfCluster(caller), isOverview(output));
      });
    }
    return runOffline(flags, async (output) => {
      checkArguments();
      // Imported here, as the other commands start faster without it.
      const { usageOfFile } = await withTunedHeap(import("../du/du-file.ts"));
      const { usage, space } = await usageOfFile(file, identity, query);
      await printUsage(usage, output);
      explainSpace(space, isOverview(output));
    });
  });
}

async function printUsage({ children, omitted, ...sums }: Usage, output: Output): Promise<void> {
  // The other formats have one line for each child, and nothing else.
  const hasTotal = output.format === "table" && children.length > 1;
  const total = hasTotal ? [{ ...sums, prefix: "(total)", isKey: false }] : [];
  await output.lines(
    [...children, ...total].map((child) => {
      const { keys, bytes, historyBytes, isKey } = child;
      const prefix = displayPrefix(child);
      return {
        row: { prefix, keys, bytes: formatSize(bytes), history: formatSize(historyBytes) },
        data: { ...prefixToJson(child), keys, bytes, history_bytes: historyBytes, is_key: isKey },
        raw: [prefixBytes(child), keys, bytes, historyBytes],
      };
    }),
  );
  warnIfEmpty(output, "there are no keys");
  if (omitted > 0)
    warn(`${pluralize(omitted, "smaller child is", "smaller children are")} omitted`);
}
