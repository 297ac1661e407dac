/** `quorate quota`: limits the keys and bytes under a prefix. */
import { type Command, InvalidArgumentError } from "commander";
import type { Quota } from "../../client/index.ts";
import { parseSize } from "../../lib/parse.ts";
import {
  type AllKeysFlag,
  allKeysOption,
  prefixArgument,
  selectedPrefix,
} from "../arguments/all-keys.ts";
import { integerParser } from "../arguments/argument-parsers.ts";
import { displayPrefix, prefixBytes, prefixToJson } from "../output/named-prefix.ts";
import { CommandError, EXIT } from "../exit.ts";
import type { ListItem } from "../output/output.ts";
import {
  addSubcommand,
  type CommonOptions,
  sessionAction,
  type Session,
  warnIfEmpty,
  withSession,
} from "../session.ts";
import { pluralize, formatSize } from "../output/units.ts";

/** A limit is Infinity if it is to be removed. */
interface SetFlags extends CommonOptions, AllKeysFlag {
  readonly bytes?: number;
  readonly keys?: number;
  readonly eachChild?: true;
}

export function addQuotaCommands(program: Command): void {
  const group = program.command("quota").description("Limit the keys and bytes under a prefix.");
  addSubcommand(group, "set", [
    "Refuse writes that would grow a prefix beyond a limit. An omitted limit is kept.",
    "set /registry/ --each-child --bytes 500MiB",
  ])
    .addArgument(prefixArgument())
    .addOption(allKeysOption())
    .option("--bytes <size>", "the limit on live bytes as in quorate du, or none", orNone(readSize))
    .option("--keys <n>", "the limit on the number of keys, or none", orNone(integerParser(0)))
    .option("--each-child", "limit each child of the prefix instead of their total")
    .hook("preAction", (command) => requireLimit(command.opts()))
    .action(prefixAction(set));
  addSubcommand(group, "list", ["List the quotas and their use.", "list"]).action(
    sessionAction("read", async ({ client, output }) => {
      await output.lines((await client.quotas.list()).map(toListItem));
      warnIfEmpty(output, "there are no quotas");
    }),
  );
  addSubcommand(group, "delete", ["Delete the quotas of a prefix.", "delete /registry/"])
    .addArgument(prefixArgument())
    .addOption(allKeysOption())
    .option("--each-child", "delete only the quota on each child")
    .action(
      prefixAction(async ({ client, output }, prefix, flags) => {
        const deleted = await client.quotas.delete(prefix, { eachChild: flags.eachChild });
        if (deleted === 0) {
          throw new CommandError("this prefix has no such quota: see quorate quota list", EXIT.no);
        }
        output.print(`deleted ${pluralize(deleted, "quota")} of ${nameOf(prefix)}`, {
          prefix,
          deleted,
        });
      }),
    );
}

/** Checks the selection of keys before the session asks for a password. */
function prefixAction(work: (session: Session, prefix: string, flags: SetFlags) => Promise<void>) {
  return (given: string | undefined, flags: SetFlags): Promise<void> => {
    const prefix = selectedPrefix(given, flags);
    return withSession(flags, "write", (session) => work(session, prefix, flags));
  };
}

function nameOf(prefix: string): string {
  return prefix === "" ? "the store" : prefix;
}

function readSize(text: string): number {
  const bytes = parseSize(text);
  if (bytes !== null && Number.isSafeInteger(bytes)) return bytes;
  throw new InvalidArgumentError("Use a size such as 4096, 500MB or 2GiB.");
}

function orNone(parse: (text: string) => number): (text: string) => number {
  return (text) => {
    if (text === "none") return Number.POSITIVE_INFINITY;
    try {
      return parse(text);
    } catch (error) {
      if (!(error instanceof InvalidArgumentError)) throw error;
      throw new InvalidArgumentError(`${error.message} To remove the limit, use none.`);
    }
  };
}

/** Returns the limit that applies after the command, or undefined if there is none. */
function newLimit(given: number | undefined, old: number | null | undefined): number | undefined {
  return given === Number.POSITIVE_INFINITY ? undefined : (given ?? old ?? undefined);
}

function requireLimit({ bytes, keys }: SetFlags): void {
  if (bytes !== undefined || keys !== undefined) return;
  throw new InvalidArgumentError("a quota needs --bytes, --keys, or both");
}

async function set(
  { client, output, warn }: Session,
  prefix: string,
  flags: SetFlags,
): Promise<void> {
  const { eachChild = false } = flags;
  const isThis = (quota: Quota) =>
    quota.prefix === prefix && quota.keyEncoding === undefined && quota.eachChild === eachChild;
  // This is not atomic: of two concurrent commands, the later one replaces both limits.
  const old = (await client.quotas.list()).find(isThis);
  const bytes = newLimit(flags.bytes, old?.maxBytes);
  const keys = newLimit(flags.keys, old?.maxKeys);
  const limits = [
    ...(bytes === undefined ? [] : [pluralize(bytes, "byte")]),
    ...(keys === undefined ? [] : [pluralize(keys, "key")]),
  ];
  if (limits.length === 0) await client.quotas.delete(prefix, { eachChild });
  else await client.quotas.set(prefix, { maxBytes: bytes, maxKeys: keys, eachChild });
  const scope = `${eachChild ? "each child of " : ""}${nameOf(prefix)}`;
  const text =
    limits.length === 0 ? `${scope} has no limit` : `limited ${scope} to ${limits.join(" and ")}`;
  output.print(text, {
    prefix,
    each_child: eachChild,
    max_bytes: bytes ?? null,
    max_keys: keys ?? null,
  });
  // The quota is set, so a failure to measure it must not be reported as that of the command.
  const now = (await client.quotas.list().catch(() => [])).find(isThis);
  if (now === undefined || now.used < 1) return;
  const fullest = now.fullest === null ? scope : displayPrefix(now.fullest);
  const use = `${pluralize(now.keys, "key")} and ${pluralize(now.bytes, "byte")}`;
  warn(`${fullest} already has ${use}, so writes that grow it are refused`);
}

function toListItem(quota: Quota): ListItem {
  const { eachChild, maxBytes, maxKeys, keys, bytes, used, fullest } = quota;
  const prefix = displayPrefix(quota);
  const figures = { each_child: eachChild, max_bytes: maxBytes, max_keys: maxKeys, keys, bytes };
  const child = fullest && displayPrefix(fullest);
  return {
    row: {
      prefix,
      scope: eachChild ? "each child" : "total",
      keys: maxKeys === null ? keys : `${keys} of ${maxKeys}`,
      bytes:
        maxBytes === null ? formatSize(bytes) : `${formatSize(bytes)} of ${formatSize(maxBytes)}`,
      used: `${Math.floor(100 * used)} %`,
      fullest: child,
    },
    data: { ...prefixToJson(quota), ...figures, used, fullest: fullest && prefixToJson(fullest) },
    raw: [prefixBytes(quota), ...Object.values(figures), used, fullest && prefixBytes(fullest)],
  };
}
