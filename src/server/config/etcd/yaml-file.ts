/** Reads etcd's YAML configuration file. */
import { lineAt } from "../../../lib/text.ts";
import { nearestName } from "../../../lib/parse.ts";
import { REPLACED_BY_MERGE, syntaxMistake, yamlDocuments } from "../../../lib/yaml.ts";
import { ConfigError, type RawSetting } from "../config.ts";
import { etcdFlags } from "./flags.ts";
import { CLIENT_ALLOWED_CN, type EtcdInput, normalizeValue } from "./sources.ts";

const TLS_KEYS = [
  "cert-file",
  "key-file",
  "client-cert-file",
  "client-key-file",
  "client-cert-auth",
  "trusted-ca-file",
  "auto-tls",
  "skip-client-san-verification",
];

/** Maps the keys of the two TLS blocks to flags. Null marks a key that has no effect in etcd. */
const TLS_BLOCKS: ReadonlyMap<string, ReadonlyMap<string, string | null>> = new Map([
  [
    "client-transport-security",
    new Map([
      ...TLS_KEYS.map((key) => [key, etcdFlags.has(key) ? key : null] as const),
      ["allowed-cn", CLIENT_ALLOWED_CN],
      ["allowed-hostname", "client-cert-allowed-hostname"],
    ]),
  ],
  [
    "peer-transport-security",
    new Map([
      ...TLS_KEYS.map((key) => [key, `peer-${key}`] as const),
      ["allowed-cn", "peer-cert-allowed-cn"],
      ["allowed-hostname", "peer-cert-allowed-hostname"],
    ]),
  ],
]);
const TLS_FLAGS = new Set([...TLS_BLOCKS.values()].flatMap((block) => [...block.values()]));

/** Keys that have no effect here. */
const ACCEPTED_KEYS = new Set([
  "version",
  "socket-options",
  "grpc-additional-server-options",
  "experimental-snapshot-catch-up-entries",
]);

type Entry = readonly [key: string, value: unknown];

/** `path` names the file in messages. Throws ConfigError. */
export function parseConfigFile(text: string, path: string): EtcdInput {
  // Text from a web page can have these, and YAML takes them for part of a key or value.
  const at = text.search(/^[^#\n]*\u00a0/m);
  if (at === -1) return readSettings(text, path);
  const hint = `line ${lineAt(text, at)} has a no-break space, which is not a space in YAML`;
  try {
    const input = readSettings(text, path);
    return { ...input, warnings: [`${path}: ${hint}`, ...input.warnings] };
  } catch (error) {
    if (error instanceof ConfigError) error.message += `; ${hint}`;
    throw error;
  }
}

function readSettings(text: string, path: string): EtcdInput {
  const values = new Map<string, RawSetting>();
  const { content, warnings } = parseYaml(text, path);
  const set = (flag: string, [key, value]: Entry) => {
    values.set(flag, valueOf(flag, value, `${key} in ${path}`));
  };
  const entries = entriesOf(content, path);
  if (entries.length === 0) warnings.push(`${path} has no settings: the defaults apply`);
  for (const [key, value] of entries) {
    if (TLS_BLOCKS.has(key) || ACCEPTED_KEYS.has(key)) continue;
    if (key === "discovery-config") {
      const endpoints = entriesOf(value, `${key} in ${path}`).find(([k]) => k === "endpoints");
      if (endpoints !== undefined) set("discovery-endpoints", [key, endpoints[1]]);
    } else if (etcdFlags.has(key)) {
      set(key, [key, value]);
      if (TLS_FLAGS.has(key)) warnings.push(misplacedKeyMessage(key, path));
    } else {
      warnings.push(unknownKeyMessage(key, path, [...etcdFlags.keys(), ...TLS_BLOCKS.keys()]));
    }
  }
  for (const [name, block] of entries) {
    const flags = TLS_BLOCKS.get(name);
    if (flags === undefined) continue;
    for (const [key, value] of entriesOf(block, `${name} in ${path}`)) {
      const flag = flags.get(key);
      if (flag === undefined) {
        warnings.push(unknownKeyMessage(key, `${name} in ${path}`, flags.keys()));
      } else if (flag !== null) set(flag, [`${name}.${key}`, value]);
    }
  }
  return { values, warnings, isFromFile: true };
}

function unknownKeyMessage(key: string, where: string, known: Iterable<string>): string {
  const advice = `did you mean ${nearestName(key, known)}?`;
  return `${where} has the unknown key ${JSON.stringify(key)}, which is ignored: ${advice}`;
}

function misplacedKeyMessage(key: string, path: string): string {
  return (
    `${key} in ${path} belongs in a transport-security block. etcd ignores it at the top level, ` +
    "but Quorate applies it unless the block sets it too"
  );
}

function parseYaml(text: string, path: string): { content: unknown; warnings: string[] } {
  const [document] = yamlDocuments(text);
  if (document === undefined) return { content: null, warnings: [] };
  const mistake = syntaxMistake(document);
  if (mistake !== null) {
    const line = lineAt(text, mistake.offset);
    throw new ConfigError(`${path} is not valid YAML (line ${line}): ${mistake.why}`);
  }
  try {
    const content: unknown = document.toJS();
    const replaced = document.warnings.filter(({ code }) => code === REPLACED_BY_MERGE);
    const warnings = replaced.map(({ pos, message: key }) => {
      const merge = `the "<<" in line ${lineAt(text, pos[0])}`;
      return `${path}: as in etcd, ${merge} replaces the earlier value of ${JSON.stringify(key)}`;
    });
    return { content, warnings };
  } catch (cause) {
    throw new ConfigError(`${path} is not valid YAML: ${(cause as Error).message}`, { cause });
  }
}

/** Returns the non-empty entries. Keys are case-insensitive, as in etcd. */
function entriesOf(content: unknown, where: string): readonly Entry[] {
  if (content === null) return [];
  if (typeof content !== "object" || Array.isArray(content)) {
    throw new ConfigError(`${where} must have entries of the form "key: value"`);
  }
  return Object.entries(content)
    .filter(([, value]) => value !== null && value !== "")
    .map(([key, value]) => [key.toLowerCase(), value]);
}

function valueOf(flag: string, value: unknown, where: string): RawSetting {
  const items: readonly unknown[] = Array.isArray(value) ? value : [value];
  if (!items.every((item) => typeof item === "string")) {
    throw new ConfigError(`${where} must be a value or a list of values`);
  }
  const type = etcdFlags.get(flag)?.type ?? "text";
  const text = items.join(",");
  // Programs that write YAML from JSON use exponents for large numbers.
  const isNumber = type !== "text" && /^-?(0|[1-9]\d*)(\.\d+)?(e\+?\d{1,2})?$/i.test(text);
  if (!isNumber || type === "bool") return normalizeValue(type, { text, where });
  // In the file, a duration is a number of nanoseconds.
  if (type === "duration") return { text: String(Number(text) / 1e6), where };
  return normalizeValue(type, {
    text: Number(text).toLocaleString("en", { useGrouping: false }),
    where,
  });
}
