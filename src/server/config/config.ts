/**
 * The configuration of a node. The order of precedence is: flag, environment variable,
 * configuration file, default.
 */
import { existsSync } from "node:fs";
import { type Command, Option } from "commander";
import { InputError } from "../../lib/input-error.ts";
import { readTextFile, trimEnvValue } from "../../lib/text.nodejs.ts";
import { lineAt } from "../../lib/text.ts";
import { withScheme } from "../../client/transport/endpoint.ts";
import { normalizeUrl } from "../../lib/url.nodejs.ts";
import { nearestName } from "../../lib/parse.ts";
import type { NodeId } from "../../core/raft/types.ts";
import { PASSWORD_CHARS_MAX } from "../../service/auth/secrets.nodejs.ts";
import {
  type Address,
  formatAddress,
  formatCompactionPolicy,
  isLoopback,
  type ListenTarget,
  type ListenAddress,
  formatListenAddress,
  formatRestorePoint,
} from "./values.ts";
import { type Compatibility, NATIVE_BEHAVIOR } from "./compatibility.ts";
import { portsWithTls, tlsSettingsProblem } from "./tls-settings.ts";
import {
  flagOf,
  type SettingKey,
  settingKeys,
  settings,
  settingsByFlag,
  type SettingValues,
  variableOf,
} from "./settings.ts";
import type { Setting } from "./topics/setting.ts";

/** Settings whose final values depend on other settings. */
interface Derived {
  readonly clientListen: readonly ListenAddress[];
  readonly peerListen: readonly ListenTarget<Address>[];
  readonly metricsListen: readonly ListenAddress[];
  /** The first of `clientUrls`. */
  readonly clientUrl: string;
  readonly clientUrls: readonly string[];
  /** The first of `peerUrls`. */
  readonly peerUrl: string;
  readonly peerUrls: readonly string[];
}

/** Settings that only `quorate etcd` changes. */
export interface EtcdMode extends Compatibility {
  /** The member name shown to etcd clients, which can be any text. Null means `name`. */
  readonly etcdName: string | null;
  /** The directory of etcd's log, if that is not in the data directory. */
  readonly walDir: string | null;
  /** Whether the node first makes itself the only member, as `quorate recover` does. */
  readonly forcesNewCluster: boolean;
  /** Whether a swap may leave out the keys of etcd's v2 API. */
  readonly dropsV2Keys: boolean;
  /** Whether `quotaBytes` comes from `--quota-backend-bytes`, and so is in etcd's unit. */
  readonly quotaCountsLikeEtcd: boolean;
  /** If false, client ports serve only gRPC, probes and metrics. */
  readonly servesHttpApis: boolean;
}

const NOT_ETCD: EtcdMode = {
  ...NATIVE_BEHAVIOR,
  etcdName: null,
  walDir: null,
  forcesNewCluster: false,
  dropsV2Keys: false,
  quotaCountsLikeEtcd: false,
  servesHttpApis: true,
};

export type Config = Omit<SettingValues, keyof Derived> &
  Derived &
  EtcdMode & {
    /** Whether the operator has changed `snapshotEntries` or `snapshotBytes`. */
    readonly hasSnapshotLimits: boolean;
    /** Whether `historySeconds` is the default, under which small history is kept longer. */
    readonly keepsSmallHistory: boolean;
  };

/** The configuration cannot be used. The message is one line that says what to do. */
export class ConfigError extends InputError {
  override readonly name = "ConfigError";
}

/** The unparsed text of a setting, and the flag, variable or file key that it came from. */
export interface RawSetting {
  readonly text: string;
  readonly where: string;
}

/** Creates the error for an invalid value. `must` describes the valid values. */
export function invalidValue({ text, where }: RawSetting, must: string | undefined): ConfigError {
  return new ConfigError(`${where} cannot be ${JSON.stringify(text)}: ${must}`);
}

interface ConfigFile {
  readonly path: string;
  readonly text: string;
  /** The text, parsed as JSON. */
  readonly content: unknown;
}

/** Rejects with InputError. */
export async function loadConfigFile(path: string): Promise<ConfigFile> {
  const text = readTextFile(path, `--config ${path}`);
  const { parseJson } = await import("../../lib/json-problem.ts");
  return { path, text, content: parseJson(text, path) };
}

/** An election timeout must survive a few lost heartbeats. */
const HEARTBEATS_PER_ELECTION = 5;
/** With port 0, the operating system chooses a free port. */
export const ANY_PORT = 0;
/** The longest default heartbeat interval. */
const HEARTBEAT_MS_MAX = 100;
const SNAPSHOT_LIMITS = ["snapshotEntries", "snapshotBytes"] as const;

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
  return configFrom(rawSettingsFrom(command, file), NOT_ETCD);
}

/** Parses and checks the settings. `given` returns null for a default. Throws InputError. */
export function configFrom(given: (key: SettingKey) => RawSetting | null, mode: EtcdMode): Config {
  const config = readSettings(given, mode);
  checkCombinations(config);
  return config;
}

/** For commands that change a data directory: they open no port, so they need no certificates. */
export function resolveOfflineConfig(command: Command): Config {
  const config = readSettings(rawSettingsFrom(command, null), NOT_ETCD);
  if (config.initialCluster !== null) checkFounders(config, config.initialCluster);
  return config;
}

function rawSettingsFrom(
  command: Command,
  file: ConfigFile | null,
): (key: SettingKey) => RawSetting | null {
  const inFile = file === null ? null : readFile(file);
  return (key) => {
    const flag = flagOf(key);
    const text = command.getOptionValue(key) as string;
    const source = command.getOptionValueSource(key);
    if (source === "cli") return { text, where: `--${flag}` };
    // An empty password is an error. As an unset one, it would leave the cluster open to everyone.
    if (source === "env" && (trimEnvValue(text) !== "" || key === "rootPassword")) {
      // Keep a trailing carriage return if that directory exists, or the node would start empty.
      const isExact = key === "dataDir" && existsSync(text);
      return { text: isExact ? text : trimEnvValue(text), where: variableOf(flag) };
    }
    const fromFile = inFile?.get(flag);
    return fromFile === undefined ? null : { text: fromFile, where: `"${flag}" in ${file?.path}` };
  };
}

function readSettings(given: (key: SettingKey) => RawSetting | null, mode: EtcdMode): Config {
  const values = Object.fromEntries(
    settingKeys.map((key) => [key, valueOf(key, given(key))]),
  ) as SettingValues;
  const { heartbeatMs, electionMs, autoCompaction, historySeconds } = values;
  const usualMs = Math.min(HEARTBEAT_MS_MAX, Math.floor(electionMs / HEARTBEATS_PER_ELECTION));
  const isReplaced = autoCompaction !== null && given("historySeconds") === null;
  return Object.freeze({
    ...values,
    ...mode,
    ...addressesOf(values),
    heartbeatMs: heartbeatMs || usualMs,
    historySeconds: isReplaced ? 0 : historySeconds,
    keepsSmallHistory: given("historySeconds") === null,
    hasSnapshotLimits: SNAPSHOT_LIMITS.some((key) => values[key] !== valueOf(key, null)),
  });
}

function valueOf(key: SettingKey, given: RawSetting | null): unknown {
  const { byDefault, parse, ...setting } = settings[key];
  if (given === null && "unset" in setting) return setting.unset;
  const { text, where } = given ?? { text: byDefault, where: `--${flagOf(key)}` };
  const parsed = parse.safeParse(text);
  if (parsed.success) return parsed.data;
  throw invalidValue({ text, where }, parsed.error.issues[0]?.message);
}

/** Resolves listen addresses and URLs. Without a scheme, a port with a certificate uses TLS. */
function addressesOf(values: SettingValues): Derived & Pick<SettingValues, "join"> {
  const { name, initialCluster, allowPlain } = values;
  const hasTls = portsWithTls(values);
  const clientListen = values.clientListen.map((at) => ({
    ...at,
    isTls: at.isTls ?? hasTls.clients,
  }));
  const peerListen = values.peerListen.map((at) => ({ ...at, isTls: at.isTls ?? hasTls.peers }));
  const metricsListen = values.metricsListen.map((at) => ({ ...at, isTls: at.isTls ?? false }));
  // While a cluster migrates to TLS, its URLs stay as they are.
  const schemeOf = (isTls: boolean) => (isTls && !allowPlain ? "https" : "http");
  const complete = (url: string) => normalizeUrl(withScheme(url, schemeOf(hasTls.clients))) ?? url;
  const listed = initialCluster?.get(name);
  const rules = { schemeOf, allowsAnyPort: isLoneNode(values) };
  const [clientUrl = urlOf(clientListen, rules, "--client-url"), ...moreClientUrls] =
    values.clientUrl.map(complete);
  const [peerUrl = listed ?? urlOf(peerListen, rules, "--peer-url"), ...morePeerUrls] =
    values.peerUrl;
  return {
    clientListen,
    peerListen,
    metricsListen,
    clientUrl,
    clientUrls: [...new Set([clientUrl, ...moreClientUrls])],
    peerUrl,
    peerUrls: [...new Set([peerUrl, ...morePeerUrls])],
    join: values.join.map(complete),
  };
}

/** Whether the settings name no other node. */
export function isLoneNode(
  values: Pick<SettingValues, "initialCluster" | "initialClusterState" | "join">,
): boolean {
  const { initialCluster, initialClusterState, join } = values;
  return (initialCluster?.size ?? 1) === 1 && initialClusterState === "new" && join.length === 0;
}

interface UrlRules {
  readonly schemeOf: (isTls: boolean) => string;
  /** Whether the URL may have port 0, which `choosePorts` replaces when the node starts. */
  readonly allowsAnyPort: boolean;
}

/** Derives the advertised URL from listen addresses, skipping wildcards and sockets. */
function urlOf(
  addresses: readonly ListenAddress[],
  { schemeOf, allowsAnyPort }: UrlRules,
  flag: string,
): string {
  const ports = addresses.filter((address) => "port" in address);
  const named = ports.filter(({ host }) => !isAnyHost(host));
  const fixed = named.filter(({ port }) => port !== ANY_PORT);
  const usesAnyPort = allowsAnyPort && ports.every(({ port }) => port === ANY_PORT);
  const reachable = usesAnyPort ? named : fixed;
  // Prefer an address that other machines can reach.
  const best = reachable.find(({ host }) => !isLoopback(host)) ?? reachable[0];
  if (best !== undefined) return `${schemeOf(best.isTls)}://${formatAddress(best)}`;
  const [first] = ports;
  // Set by the Docker image. Unlike QUORATE_CLIENT_URL, this default uses the configured port.
  const byDefault = flag === "--client-url" && process.env["DEFAULT_CLIENT_HOST"];
  if (byDefault && first?.port) return `${schemeOf(first.isTls)}://${byDefault}:${first.port}`;
  const place = first?.port === ANY_PORT && !usesAnyPort ? "port 0" : (first?.host ?? "a socket");
  throw new ConfigError(
    `${flag} is required when a node listens on ${place}: set it to the URL at which others ` +
      "reach this node",
  );
}

function isAnyHost(host: string): boolean {
  return host === "0.0.0.0" || host === "::";
}

/** Formats the configuration as command-line flags for the log, with secrets redacted. */
export function formatAsFlags(config: Config): string {
  const { clients, peers } = portsWithTls(config);
  const { autoCompaction: policy, initialCluster } = config;
  const shown: Record<SettingKey, unknown> = {
    ...config,
    clientListen: config.clientListen.map((at) => formatListenAddress(at, { isTls: clients })),
    peerListen: config.peerListen.map((at) => formatListenAddress(at, { isTls: peers })),
    metricsListen: config.metricsListen.map((at) => formatListenAddress(at, { isTls: false })),
    clientUrl: config.clientUrls,
    peerUrl: config.peerUrls,
    initialCluster: [...(initialCluster ?? [])].map(([name, url]) => `${name}=${url}`),
    joinToken: config.joinToken && "…",
    rootPassword: config.rootPassword && "…",
    // A secret key may have been given by mistake.
    backupRecipient: config.backupRecipient.map((key) => (/^age1\w+$/.test(key) ? key : "…")),
    restoreTo: config.restoreTo && formatRestorePoint(config.restoreTo),
    historySeconds: config.keepsSmallHistory ? null : config.historySeconds,
    autoCompaction: policy && formatCompactionPolicy(policy),
  };
  return settingKeys
    .filter((key) => shown[key] !== null && !(shown[key] === false && "isSwitch" in settings[key]))
    .map((key) => ({ key, text: [shown[key]].flat().join(",") }))
    .filter(({ text }) => text !== "")
    .map(({ key, text }) => `--${flagOf(key)} ${text}`)
    .join(" ");
}

/** Checks the constraints that involve more than one setting. */
function checkCombinations(config: Config): void {
  const problem = tlsSettingsProblem(config);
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
      "--join and --initial-cluster cannot be used together: a node either joins a cluster or " +
        "creates one",
    );
  }
  if (config.restoreFrom === null && (config.restoreTo ?? config.restoreIdentity) !== null) {
    throw new ConfigError("--restore-to and --restore-identity need --restore-from");
  }
  // Checked here, because the error for an invalid value would print the password.
  if ((config.rootPassword?.length ?? 0) > PASSWORD_CHARS_MAX) {
    throw new ConfigError(`--root-password has more than ${PASSWORD_CHARS_MAX} characters`);
  }
  checkPorts(config);
}

/** No two listeners can share a port. One client address may be listed with and without TLS. */
function checkPorts(config: Config): void {
  const all = (["clientListen", "peerListen", "metricsListen"] as const).flatMap((key) => {
    return config[key].flatMap((at) =>
      "port" in at && at.port !== ANY_PORT ? { ...at, key } : [],
    );
  });
  for (const [at, { host, port, key, isTls }] of all.entries()) {
    const other = all.slice(at + 1).find((each) => {
      if (each.port !== port) return false;
      if (each.host !== host) return isAnyHost(each.host) || isAnyHost(host);
      return key !== "clientListen" || each.key !== key || each.isTls === isTls;
    });
    if (other === undefined) continue;
    const [flag, otherFlag] = [key, other.key].map((each) => `--${flagOf(each)}`);
    const who = other.key === key ? `two addresses of ${flag}` : `${flag} and ${otherFlag}`;
    throw new ConfigError(`${who} both use port ${port}: choose different ports`);
  }
}

export function unlistedNode(name: string, listed: Iterable<string>): ConfigError {
  const names = [...listed].join(", ");
  return new ConfigError(`--initial-cluster lists ${names}, but not this node: add ${name}=<url>`);
}

function checkFounders(
  { name, peerUrl }: Pick<Config, "name" | "peerUrl">,
  initialCluster: ReadonlyMap<NodeId, string>,
): void {
  const listed = initialCluster.get(name);
  if (listed === undefined) throw unlistedNode(name, initialCluster.keys());
  if (listed !== peerUrl) {
    throw new ConfigError(
      `--peer-url is ${peerUrl}, but --initial-cluster says ${name}=${listed}: make them equal`,
    );
  }
}

/** Parses a configuration file into unparsed setting values, keyed by flag name. */
function readFile({ path, text, content }: ConfigFile): ReadonlyMap<string, string> {
  if (typeof content !== "object" || content === null || Array.isArray(content)) {
    throw new ConfigError(`${path} must contain an object such as {"name": "n1"}`);
  }
  const texts = new Map<string, string>();
  for (const [key, value] of Object.entries(content) as [string, unknown][]) {
    const line = () => `line ${lineAt(text, keyOffset(text, key))}`;
    const setting = settingsByFlag.get(key);
    if (setting === undefined) {
      const advice = `did you mean ${nearestName(key, settingsByFlag.keys())}?`;
      throw new ConfigError(`${path} has the unknown key "${key}" (${line()}): ${advice}`);
    }
    const isList = Array.isArray(value) && takesList(setting);
    if (value === null || (isList && value.length === 0)) continue;
    const items: readonly unknown[] = isList ? value : [value];
    const types = ["string", "number", ...(setting.value === "bool" ? ["boolean"] : [])];
    if (!items.every((item) => types.includes(typeof item))) {
      throw new ConfigError(`"${key}" in ${path} must be text or a number (${line()})`);
    }
    texts.set(key, items.join(","));
  }
  return texts;
}

/**
 * A setting declares a list by its placeholder, such as `url,…`. So the file accepts an array
 * exactly where the help and the manual show a list.
 */
function takesList({ value }: Setting): boolean {
  return value.endsWith(",…");
}

function keyOffset(json: string, key: string): number {
  const strings = [...json.matchAll(/("(?:[^"\\]|\\.)*")\s*(:?)/g)];
  return strings.find(([, name = "", colon]) => colon && JSON.parse(name) === key)?.index ?? 0;
}
