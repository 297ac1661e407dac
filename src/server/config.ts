/**
 * The configuration of a node. A flag comes before the environment variable, that before the file,
 * and that before the default.
 */
import { existsSync } from "node:fs";
import { type Command, Option } from "commander";
import type { z } from "zod";
import { InputError, lineAt, parseJson, variableText } from "../lib/node-text.ts";
import { urlIn, withScheme } from "../lib/node-url.ts";
import { nearestName } from "../lib/parse.ts";
import type { NodeId } from "../raft/types.ts";
import { type Address, addressText, asAddress, type SocketFile } from "./config-values.ts";
import { mayBeFromFirstRelease, openPortProblem } from "./open-ports.ts";
import { schemesOf, tlsSettingsProblem } from "./tls/tls-settings.ts";
import { flagOf, type Key, keys, settings, settingsByFlag, variableOf } from "./settings.ts";

type Settings = typeof settings;
type Unset<S> = S extends { readonly unset: infer Value } ? Value : never;

/** The value of each setting. */
export type Config = {
  readonly [K in Key]: z.output<Settings[K]["parse"]> | Unset<Settings[K]>;
} & {
  /** Whether the node was started as `quorate etcd`. */
  readonly isEtcd: boolean;
  /** The name that clients of etcd see, which can be any text. Null: it is `name`. */
  readonly etcdName: string | null;
  /** The directory of etcd's log, if that is not in the data directory. */
  readonly walDir: string | null;
};

/** The configuration cannot be used. The message is one line that says what to do. */
export class ConfigError extends InputError {
  override readonly name = "ConfigError";
}

/** The text of a setting, and where it was given. */
interface Given {
  readonly text: string;
  readonly where: string;
}

interface ConfigFile {
  readonly path: string;
  readonly text: string;
}

/** An election timeout must survive a few lost heartbeats. */
const HEARTBEATS_PER_ELECTION = 5;
/** The longest default heartbeat interval. */
const HEARTBEAT_MS_MAX = 100;

/** Adds all settings as options. The help lists those in `shown`. */
export function addSettings(command: Command, shown = [...settingsByFlag.keys()]): Command {
  for (const [flag, { value, help, byDefault, isSwitch }] of settingsByFlag) {
    const name = isSwitch === true ? `--${flag} [${value}]` : `--${flag} <${value}>`;
    const option = new Option(name, help).default(byDefault, byDefault).preset("true");
    command.addOption(option.env(variableOf(flag)).hideHelp(!shown.includes(flag)));
  }
  return command;
}

/** Reads the options that `addSettings` has added, and the file. Throws InputError. */
export function resolveConfig(command: Command, file: ConfigFile | null = null): Config {
  const config = readSettings(command, file);
  checkRelations(config);
  return config;
}

/** For commands that change a data directory: they open no port, so they need no certificates. */
export function resolveOfflineConfig(command: Command): Config {
  const config = readSettings(command, null);
  if (config.initialCluster !== null) checkFounders(config, config.initialCluster);
  return config;
}

function readSettings(command: Command, file: ConfigFile | null): Config {
  const inFile = file === null ? null : readFile(file);
  const given = (key: Key): Given | null => {
    const flag = flagOf(key);
    const text = command.getOptionValue(key) as string;
    const source = command.getOptionValueSource(key);
    if (source === "cli") return { text, where: `--${flag}` };
    if (source === "env" && variableText(text) !== "") {
      // A data directory whose name ends in a carriage return must not be left for an empty one.
      const isExact = key === "dataDir" && existsSync(text);
      return { text: isExact ? text : variableText(text), where: variableOf(flag) };
    }
    const fromFile = inFile?.get(flag);
    return fromFile === undefined ? null : { text: fromFile, where: `"${flag}" in ${file?.path}` };
  };
  const values = keys.map((key) => [key, valueOf(key, given(key))]);
  const ofEtcd = { isEtcd: false, etcdName: null, walDir: null };
  return withDerived({ ...Object.fromEntries(values), ...ofEtcd } as Config);
}

function valueOf(key: Key, given: Given | null): unknown {
  const { byDefault, parse, ...setting } = settings[key];
  if (given === null && "unset" in setting) return setting.unset;
  const { text, where } = given ?? { text: byDefault, where: `--${flagOf(key)}` };
  const parsed = parse.safeParse(text);
  if (parsed.success) return parsed.data;
  throw new ConfigError(
    `${where} cannot be ${JSON.stringify(text)}: ${parsed.error.issues[0]?.message}`,
  );
}

/** URLs and the heartbeat interval follow from the other settings if they were not given. */
function withDerived(config: Config): Config {
  const { name, clientListen, peerListen, initialCluster, electionMs } = config;
  const scheme = schemesOf(config);
  const heartbeatMs = Math.min(HEARTBEAT_MS_MAX, Math.floor(electionMs / HEARTBEATS_PER_ELECTION));
  const complete = (url: string) => urlIn(withScheme(url, scheme.clients)) ?? url;
  return Object.freeze({
    ...config,
    heartbeatMs: config.heartbeatMs || heartbeatMs,
    clientUrl: complete(config.clientUrl) || urlOf(clientListen, scheme.clients, "--client-url"),
    join: config.join.map(complete),
    peerUrl:
      config.peerUrl ||
      (initialCluster?.get(name) ?? urlOf(peerListen, scheme.peers, "--peer-url")),
  });
}

/** The URL of a listener. Other nodes cannot connect to "all addresses", or to a socket. */
function urlOf(address: Address | SocketFile, scheme: string, flag: string): string {
  const host = "path" in address ? "a socket" : address.host;
  const isReachable = "host" in address && host !== "0.0.0.0" && host !== "::";
  if (isReachable) return `${scheme}://${addressText(address)}`;
  // The image sets this. Unlike QUORATE_CLIENT_URL, it follows the port and overrides no setting.
  const byDefault = flag === "--client-url" && process.env["DEFAULT_CLIENT_HOST"];
  if (byDefault && "port" in address) return `${scheme}://${byDefault}:${address.port}`;
  throw new ConfigError(
    `${flag} is needed where a node listens on ${host}: say how others reach it`,
  );
}

/** The flags that make this configuration, for the log. A secret is not shown. */
export function flagsOf(config: Config): string {
  return keys
    .map((key) => ({ key, text: key === "joinToken" && config[key] ? "…" : textOf(config[key]) }))
    .filter(({ text }) => text !== "")
    .map(({ key, text }) => `--${flagOf(key)} ${text}`)
    .join(" ");
}

function textOf(value: Config[Key]): string {
  if (value === null || value === false) return "";
  if (typeof value !== "object") return String(value);
  if ("port" in value || "path" in value) return addressText(value);
  if (Array.isArray(value)) return value.join(",");
  return [...(value as ReadonlyMap<NodeId, string>)]
    .map(([name, url]) => `${name}=${url}`)
    .join(",");
}

/** Checks what depends on more than one setting. */
function checkRelations(config: Config): void {
  const openPort = mayBeFromFirstRelease(config.dataDir) ? null : openPortProblem(config);
  const problem = tlsSettingsProblem(config) ?? openPort;
  if (problem !== null) throw new ConfigError(problem);
  const { heartbeatMs, electionMs, initialCluster } = config;
  if (electionMs < HEARTBEATS_PER_ELECTION * heartbeatMs) {
    throw new ConfigError(
      `--election-ms ${electionMs} is too short for --heartbeat-ms ${heartbeatMs}: ` +
        `use at least ${HEARTBEATS_PER_ELECTION * heartbeatMs}`,
    );
  }
  if (initialCluster !== null) checkFounders(config, initialCluster);
  if (initialCluster !== null && config.join.length > 0) {
    throw new ConfigError(
      "--join and --initial-cluster cannot go together: a node joins a cluster, or founds one",
    );
  }
  if (asAddress(config.clientListen).port === config.peerListen.port) {
    throw new ConfigError(
      `--client-listen and --peer-listen both use port ${config.peerListen.port}: choose two`,
    );
  }
}

function checkFounders(
  { name, peerUrl }: Pick<Config, "name" | "peerUrl">,
  initialCluster: ReadonlyMap<NodeId, string>,
): void {
  const listed = initialCluster.get(name);
  if (listed === undefined) {
    const names = [...initialCluster.keys()].join(", ");
    throw new ConfigError(`--initial-cluster lists ${names}, but not this node: add ${name}=<url>`);
  }
  if (listed !== peerUrl) {
    throw new ConfigError(
      `--peer-url is ${peerUrl}, but --initial-cluster says ${name}=${listed}: make them equal`,
    );
  }
}

/** The settings in a file, as text. */
function readFile({ path, text }: ConfigFile): ReadonlyMap<string, string> {
  const content = parseJson(text, path);
  if (typeof content !== "object" || content === null || Array.isArray(content)) {
    throw new ConfigError(`${path} must hold an object such as {"name": "n1"}`);
  }
  const texts = new Map<string, string>();
  for (const [key, value] of Object.entries(content) as [string, unknown][]) {
    const line = () => `line ${lineAt(text, keyOffset(text, key))}`;
    const placeholder = settingsByFlag.get(key)?.value;
    if (placeholder === undefined) {
      const advice = `did you mean ${nearestName(key, settingsByFlag.keys())}?`;
      throw new ConfigError(`${path} has the unknown key "${key}" (${line()}): ${advice}`);
    }
    const isList = Array.isArray(value) && placeholder.endsWith("…");
    if (value === null || (isList && value.length === 0)) continue;
    const items: readonly unknown[] = isList ? value : [value];
    const types = ["string", "number", ...(placeholder === "bool" ? ["boolean"] : [])];
    if (!items.every((item) => types.includes(typeof item))) {
      throw new ConfigError(`"${key}" in ${path} must be text or a number (${line()})`);
    }
    texts.set(key, items.join(","));
  }
  return texts;
}

function keyOffset(json: string, key: string): number {
  const strings = [...json.matchAll(/("(?:[^"\\]|\\.)*")\s*(:?)/g)];
  return strings.find(([, name = "", colon]) => colon && JSON.parse(name) === key)?.index ?? 0;
}
