/** Reads etcd's flags and variables, in Go's syntax and with etcd's precedence. */
import { trimEnvValue } from "../../../lib/text.nodejs.ts";
import { nearestName, parseBoolean, parseDuration } from "../../../lib/parse.ts";
import { ConfigError, type RawSetting, invalidValue } from "../config.ts";
import { settingsByFlag } from "../settings.ts";
import { etcdFlags, etcdNameOf, etcdVariableOf, type FlagType, isObsolete } from "./flags.ts";

/** A setting that etcd has only in the file. */
export const CLIENT_ALLOWED_CN = "client-cert-allowed-cn";

export type Environment = Readonly<Record<string, string | undefined>>;

/** What the operator has configured. */
export interface EtcdInput {
  /**
   * Keyed by flag name. A bool is `true` or `false`, a number is decimal, and a duration is in
   * milliseconds. An empty string means the default.
   */
  readonly values: ReadonlyMap<string, RawSetting>;
  readonly warnings: readonly string[];
  readonly isFromFile: boolean;
}

const TYPE_HINTS: Readonly<Record<FlagType, string>> = {
  text: "",
  bool: "use true or false",
  number: "use a whole number",
  duration: "use a duration such as 500ms, 5s or 1h30m",
};

/** Validates a value and normalizes it as `EtcdInput.values` describes. Throws ConfigError. */
export function normalizeValue(type: FlagType, { text, where }: RawSetting): RawSetting {
  const value = type === "text" ? text : PARSERS[type](text.trim());
  if (value !== null) return { text: String(value), where };
  throw invalidValue({ text, where }, TYPE_HINTS[type]);
}

const PARSERS = { bool: parseBoolean, number: goInteger, duration: goDurationMs } as const;

function goInteger(text: string): number | null {
  const [, sign, digits] = /^([+-]?)(0[xob][\da-f_]+|\d[\d_]*)$/i.exec(text) ?? [];
  const value = Number(digits?.replaceAll("_", "").replace(/^0(?=\d)/, "0o"));
  if (!Number.isFinite(value)) return null;
  return sign === "-" ? -value : value;
}

/** Parses a Go duration, including a bare zero, a sign, `.5`, and sub-millisecond units. */
export function goDurationMs(text: string): number | null {
  if (/^[+-]?0$/.test(text)) return 0;
  const parts = /(?<![\d.])(\d+\.?\d*|\.\d+)([nuµμ]s)?/g;
  const inMs = text.replace(/^[+-]/, "").replace(parts, (_, count: string, small?: string) => {
    if (small === undefined) return Number(count).toFixed(9);
    return `${(Number(count) / (small === "ns" ? 1e6 : 1e3)).toFixed(6)}ms`;
  });
  const ms = parseDuration(inMs);
  return ms !== null && text.startsWith("-") ? -ms : ms;
}

/** Returns null if the arguments ask for help. Throws ConfigError. */
export function parseArguments(args: readonly string[]): ReadonlyMap<string, RawSetting> | null {
  const values = new Map<string, RawSetting>();
  const rest = [...args];
  for (let arg; (arg = rest.shift()) !== undefined; ) {
    if (arg === "--" && rest.length === 0) break;
    const [, name, inline] = /^--?([^-=][^=]*)(?:=(.*))?$/s.exec(arg) ?? [];
    if (name === undefined) throw strayArgument(arg === "--" ? (rest[0] ?? "") : arg);
    if (name === "h" || name === "help") return null;
    const flag = etcdFlags.get(name);
    if (flag === undefined) {
      const advice = settingsByFlag.has(name)
        ? `use ${etcdNameOf(name)}`
        : `did you mean --${nearestName(name, etcdFlags.keys())}?`;
      throw new ConfigError(`flag provided but not defined: -${name}: ${advice}`);
    }
    const text = inline ?? (flag.type === "bool" || isObsolete(name) ? "true" : rest.shift());
    if (text === undefined) throw new ConfigError(`flag needs an argument: -${name}`);
    values.set(name, normalizeValue(flag.type, { text, where: `--${name}` }));
  }
  return values;
}

function strayArgument(arg: string): ConfigError {
  if (arg === "gateway" || arg === "grpc-proxy") {
    return new ConfigError(`etcd ${arg} is not included: run etcd's own, which works with Quorate`);
  }
  const advice = parseBoolean(arg) === null ? "" : `: write a boolean as --flag=${arg}`;
  return new ConfigError(`${JSON.stringify(arg)} is not a valid flag${advice}`);
}

/** The values of the `ETCD_*` variables, keyed by flag name. Empty variables count as unset. */
export function flagVariables(env: Environment): ReadonlyMap<string, RawSetting> {
  const values = new Map<string, RawSetting>();
  for (const name of etcdFlags.keys()) {
    const where = etcdVariableOf(name);
    // The first variable of an environment file may start with a byte order mark.
    const text = trimEnvValue(env[where] ?? env[`\ufeff${where}`] ?? "");
    // Docker images set ETCD_VERSION as metadata, not as `--version`.
    if (text !== "" && name !== "version") values.set(name, { text, where });
  }
  return values;
}

/** Adds the variables to the flags. As in etcd, a setting must not be given in both ways. */
export function withVariables(flags: ReadonlyMap<string, RawSetting>, env: Environment): EtcdInput {
  const values = new Map(flags);
  for (const [name, given] of flagVariables(env)) {
    if (flags.has(name)) {
      throw new ConfigError(
        `conflicting environment variable is shadowed by corresponding command-line flag: ` +
          `unset ${given.where}, or remove --${name}`,
      );
    }
    values.set(name, normalizeValue(etcdFlags.get(name)?.type ?? "text", given));
  }
  const known = new Set([...etcdFlags.keys()].map(etcdVariableOf));
  // Log only the names, because values may be secrets such as ETCD_ROOT_PASSWORD.
  const unknown = Object.keys(env).filter((name) => {
    return name.startsWith("ETCD_") && !known.has(name) && env[name] !== "";
  });
  const warning = `unrecognized environment variables are ignored: ${unknown.join(", ")}`;
  return { values, warnings: unknown.length === 0 ? [] : [warning], isFromFile: false };
}

/** For `quorate serve`, which reads none of etcd's variables. */
export function ignoredVariableWarnings(env: Environment): readonly string[] {
  const names = [...flagVariables(env).values()].map(({ where }) => where);
  if (names.length === 0) return [];
  return [`quorate serve ignores ${names.join(", ")}: run quorate etcd to use etcd's settings`];
}
