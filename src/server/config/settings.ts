/** The settings of a node. Each is a flag, an environment variable, and a key of the file. */
import type { z } from "zod";
import { backups } from "./topics/backups.ts";
import { authentication, clientLimits, requestSizes } from "./topics/clients.ts";
import { addresses, membership, timing } from "./topics/cluster.ts";
import { history, memory, storage } from "./topics/data.ts";
import { logging, metrics } from "./topics/observability.ts";
import type { Setting, SettingsTable } from "./topics/setting.ts";
import { clientTls, commonTls, peerTls } from "./topics/tls.ts";

/** The table of each topic by its title in the manual, in the order of `--help`. */
export const topics = {
  "Node and addresses": addresses,
  "Cluster membership": membership,
  Metrics: metrics,
  "TLS for clients": clientTls,
  "TLS between nodes": peerTls,
  "TLS on both ports": commonTls,
  Timing: timing,
  Storage: storage,
  Memory: memory,
  "Size of requests": requestSizes,
  "History and watches": history,
  "Backups and restores": backups,
  "Limits for clients": clientLimits,
  Authentication: authentication,
  "Logging and shutdown": logging,
} as const satisfies Record<string, SettingsTable>;

type Table = (typeof topics)[keyof typeof topics];
type KeysOf<Tables> = Tables extends unknown ? keyof Tables : never;

export type SettingKey = KeysOf<Table>;

type Settings = { readonly [K in SettingKey]: Extract<Table, Record<K, unknown>>[K] };
type Parsed<S> = S extends { readonly parse: infer Schema } ? z.output<Schema> : never;
type Unset<S> = S extends { readonly unset: infer Value } ? Value : never;

/** All settings, keyed by their names in Config: `dataDir` is the flag `--data-dir`. */
export const settings = Object.assign({}, ...Object.values(topics)) as Settings;

/** The parsed value of each setting, before config.ts derives any values. */
export type SettingValues = {
  readonly [K in SettingKey]: Parsed<Settings[K]> | Unset<Settings[K]>;
};

export const settingKeys = Object.keys(settings) as readonly SettingKey[];

/** The settings by their flags, in the order of the help. */
export const settingsByFlag: ReadonlyMap<string, Setting> = new Map(
  settingKeys.map((key) => [flagOf(key), settings[key]]),
);

/** The flag without its dashes. */
export function flagOf(key: SettingKey): string {
  return key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** The environment variable of a flag such as `data-dir`. */
export function variableOf(flag: string): string {
  return `QUORATE_${flag.replaceAll("-", "_").toUpperCase()}`;
}
