/** `quorate get`, `put` and `increment`. */
import { type Command, Option } from "commander";
import type { Entry, PutOptions, ReadOptions, Value } from "../../client/index.ts";
import { displayValue } from "../output/display.ts";
import { entryFormatter, entryToJson, valueToJson } from "../output/entry-output.ts";
import { CommandError, EXIT } from "../exit.ts";
import { withRawOption } from "../arguments/global-options.ts";
import { readStandardInput } from "../arguments/input.ts";
import {
  keyArgument,
  readLeaseId,
  readTtl,
  integerParser,
  onlyOnce,
} from "../arguments/argument-parsers.ts";
import {
  type CommonOptions,
  sessionAction,
  type Session,
  withExamples,
  withSession,
} from "../session.ts";
import { atOption } from "../arguments/at-option.ts";
import { conditionsIn, ifRevisionOption, ifVersionOption } from "../arguments/conditions.ts";
import { prepareQuickExit } from "../quick-exit.ts";
import { formatLocalTime } from "../arguments/times.ts";
import { oneLine } from "../../lib/text.ts";

interface GetFlags extends CommonOptions {
  readonly revision?: number;
  readonly at?: Date;
  readonly consistency?: NonNullable<ReadOptions["consistency"]>;
  readonly ttl?: boolean;
}

interface PutFlags extends CommonOptions, Pick<PutOptions, "lease" | "ifVersion" | "ifRevision"> {
  readonly ttl?: number;
  readonly keepTtl?: boolean;
  readonly prev?: boolean;
}

export function addKeyCommands(program: Command): void {
  addGet(program);
  addPut(program);
  addIncrement(program);
}

function addGet(program: Command): void {
  const command = program
    .command("get")
    .description("Print the value of a key.")
    .addArgument(keyArgument())
    .option("--revision <n>", "read at this revision", integerParser(1))
    .addOption(atOption())
    .addOption(
      new Option(
        "--consistency <mode>",
        "lease relies on bounded clock drift; stale reads one node and needs no quorum",
      ).choices(["linearizable", "lease", "stale"]),
    )
    .addOption(
      new Option("--ttl", "show the key with its remaining time to live").conflicts("raw"),
    );
  withRawOption(command, "print only the value, byte for byte");
  withExamples(
    command,
    "quorate get greeting",
    "quorate get greeting --raw > greeting.txt",
    "quorate get session/7 --ttl",
    "quorate get greeting --consistency stale",
  ).action(sessionAction("read", get));
}

function addPut(program: Command): void {
  const command = program
    .command("put")
    .alias("set")
    .description("Set a key.")
    .addArgument(keyArgument())
    .argument("<value>", "the value; - reads it from standard input")
    .addOption(
      new Option("--ttl <time>", "time to live, such as 30s").argParser(readTtl).conflicts("lease"),
    )
    .addOption(
      new Option(
        "--keep-ttl",
        "keep the key's time to live or lease; fails if the key does not exist",
      ).conflicts(["ttl", "lease"]),
    )
    .option("--lease <id>", "attach the key to this lease", onlyOnce(readLeaseId))
    .addOption(ifVersionOption())
    .addOption(ifRevisionOption())
    .option("--prev", "also print the previous value");
  withExamples(
    command,
    "quorate put greeting hello",
    "quorate put notes - < notes.txt",
    "quorate put session/7 ann --ttl 30s",
    "quorate put greeting hello --if-version 0",
  ).action((key: string, value: string, flags: PutFlags) => {
    const hasDataOnStdin = value === "-";
    return withSession({ ...flags, hasDataOnStdin }, "write", async (session) => {
      if (/^@\S+$/.test(value)) {
        const advice = `to store a file, use quorate put ${key} - < ${value.slice(1)}`;
        session.warn(`the value is the text ${value}; ${advice}`);
      }
      const given = hasDataOnStdin ? await readStandardInput() : value;
      return put(session, { key, value: given }, flags);
    });
  });
}

function addIncrement(program: Command): void {
  const command = program
    .command("increment")
    .description("Add to a counter, which starts at 0.")
    .addArgument(keyArgument())
    .argument("[by]", "an integer (default: 1)", integerParser(Number.MIN_SAFE_INTEGER));
  withExamples(command, "quorate increment visits", "quorate increment stock/apples -5").action(
    sessionAction("write", increment),
  );
}

async function get(
  { client, output }: Session,
  key: string,
  { revision, at, consistency, ttl = false }: GetFlags,
): Promise<void> {
  const found = await client.get(key, { revision, at, consistency });
  if (found === null) {
    const past = at === undefined ? revision && `revision ${revision}` : formatLocalTime(at);
    const when = past === undefined ? "" : ` at ${past}`;
    throw new CommandError(`there is no key ${key}${when}`, EXIT.no);
  }
  if (ttl) await output.list([found], entryFormatter({ ttl }));
  else if (output.format === "raw") output.value(found.bytes);
  else if (output.format === "json") output.print("", entryToJson(found));
  else output.print(displayValue(found.bytes), {});
}

async function put(
  { client, output }: Session,
  { key, value }: { readonly key: string; readonly value: Value },
  flags: PutFlags,
): Promise<void> {
  prepareQuickExit();
  const { ttl: ttlMs, keepTtl, lease, prev: previous } = flags;
  const options = { ttlMs, keepTtl, lease, ...conditionsIn(flags), previous };
  const result = await client.put(key, value, options);
  const { version, revision } = result;
  // Bytes come from standard input, which is the way to pass a secret.
  const echo = typeof value === "string" ? valueToJson(new TextEncoder().encode(value)) : {};
  const before = previous === true ? (result.previous ?? null) : undefined;
  const data = {
    key,
    ...echo,
    version,
    revision,
    ...(before !== undefined && { prev: before === null ? null : entryToJson(before) }),
  };
  // Escaping a large previous value is slow, and only the table shows this text.
  const was = output.format === "table" ? previousText(before) : "";
  const text = `${key} is set: version ${version}, revision ${revision}${was}`;
  output.print(text, data, before ? [revision, before.bytes] : [revision]);
}

async function increment({ client, output }: Session, key: string, by?: number): Promise<void> {
  const { value, version, revision } = await client.increment(key, by);
  output.print(String(value), { key, value, version, revision }, [value]);
}

/** Describes the previous value: null if the key did not exist, undefined without --prev. */
function previousText(before: Entry | null | undefined): string {
  if (before === undefined) return "";
  return before === null ? "; it did not exist" : `; it was ${oneLine(displayValue(before.bytes))}`;
}
