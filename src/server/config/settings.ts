/** The settings of a node. Each is a flag, an environment variable, and a key of the file. */
import { resolve } from "node:path";
import { z } from "zod";
import { LONG_TXN_LENGTH_MAX, TXN_LENGTH_MAX } from "../../core/kv/commands/operation.ts";
import { VALUE_BYTES_MAX } from "../../core/kv/mvcc/key.ts";
import {
  allowedHosts,
  allowedOrigins,
  backupLocation,
  cipherSuites,
  clientUrls,
  clusterIds,
  memberUrls,
  compactionPolicy,
  duration,
  filePath,
  listenAddresses,
  listenPorts,
  nodeName,
  oneOf,
  peerUrls,
  restorePoint,
  byteSize,
  stringList,
  durationInUnit,
  durationOrZero,
  booleanValue,
  wholeNumber,
} from "./values.ts";

export interface Setting {
  /** The placeholder in the help. In the file, `bool` takes a boolean, and `…` an array. */
  readonly value: string;
  /** One sentence, for `--help` and the manual. */
  readonly help: string;
  /**
   * The default as input for `parse`, or only a description if the setting has an `unset` value.
   */
  readonly byDefault: string;
  /** Reads the value from text. */
  readonly parse: z.ZodType;
  /**
   * The value when the setting is not given. config.ts replaces some of these by derived values.
   */
  readonly unset?: null | 0 | readonly [];
  /** The flag alone means `true`. */
  readonly isSwitch?: true;
}

/** Defines an optional setting that is a file path. */
function file(help: string) {
  return { value: "path", help, byDefault: "none", parse: filePath(), unset: null } as const;
}

/** Defines an allowlist of names. An empty list allows any name. */
function names(help: string) {
  return { value: "name,…", help, byDefault: "any", parse: stringList(), unset: [] } as const;
}

/** Defines a setting that replaces one of the allowances in memory.ts. */
function memoryPart(help: string, mibMin = 16) {
  const parse = byteSize(mibMin * 1024 * 1024, 1024 ** 4);
  return { value: "bytes", help, byDefault: "depends on the memory", parse, unset: null } as const;
}

function tlsVersion(help: string, byDefault: string) {
  const parse = z.enum(["TLS1.2", "TLS1.3"], "use TLS1.2 or TLS1.3");
  return { value: "version", help, byDefault, parse } as const;
}

/** Defines a boolean setting that is off by default. */
function booleanSwitch(help: string) {
  return {
    value: "bool",
    help,
    byDefault: "false",
    parse: booleanValue(),
    isSwitch: true,
  } as const;
}

const LOG_LEVELS = ["debug", "info", "warn", "error"] as const;
const LOG_FORMATS = ["auto", "pretty", "json"] as const;

/** All settings, keyed by their names in Config: `dataDir` is the flag `--data-dir`. */
export const settings = {
  name: {
    value: "name",
    help: "The name of this node, which must be unique in the cluster.",
    byDefault: "n1",
    parse: nodeName(),
  },
  dataDir: {
    value: "path",
    help: "The directory in which this node stores its data.",
    byDefault: "./quorate-data",
    parse: z
      .string()
      .min(1, "name a directory")
      .transform((path) => resolve(path)),
  },
  clientListen: {
    value: "host:port,…",
    help: "The addresses to listen on for clients, as host:port, unix:path or URLs.",
    byDefault: "127.0.0.1:4001",
    parse: listenAddresses(),
  },
  clientUrl: {
    value: "url,…",
    help: "The URLs at which clients reach this node, which may have a path behind a proxy.",
    byDefault: "http://<client-listen>",
    parse: clientUrls(),
    unset: [],
  },
  allowHost: {
    value: "name,…",
    help: "Additional host names that clients may use for this node, or * for any name.",
    byDefault: "none",
    parse: allowedHosts(),
    unset: [],
  },
  allowOrigin: {
    value: "origin,…",
    help: "The origins of web pages that may use this node, or * to let any page read.",
    byDefault: "none",
    parse: allowedOrigins(),
    unset: [],
  },
  peerListen: {
    value: "host:port,…",
    help: "The addresses to listen on for other nodes, as host:port or URLs.",
    byDefault: "127.0.0.1:5001",
    parse: listenPorts(),
  },
  peerUrl: {
    value: "url,…",
    help: "The URLs at which other nodes reach this node, of which they use the first.",
    byDefault: "as in --initial-cluster, else http://<peer-listen>",
    parse: peerUrls(),
    unset: [],
  },
  initialCluster: {
    value: "name=url,…",
    help: "The names and peer URLs of all members of a new cluster, the same on every node.",
    byDefault: "this node alone",
    parse: memberUrls(),
    unset: null,
  },
  initialClusterState: {
    value: "state",
    help: "Whether to found a cluster (new), or join one that has added this node (existing).",
    byDefault: "new",
    parse: oneOf(["new", "existing"]),
  },
  initialClusterToken: {
    value: "text",
    help: "A token that distinguishes clusters with the same --initial-cluster.",
    byDefault: "none",
    parse: z.string(),
    unset: null,
  },
  maxLearners: {
    value: "count",
    help: "The maximum number of learners that can be added through the etcd API.",
    byDefault: "1",
    parse: wholeNumber(0, 255),
  },
  join: {
    value: "url,…",
    help: "The client URLs of members of a running cluster that this node joins.",
    byDefault: "none",
    parse: clientUrls(),
    unset: [],
  },
  joinToken: {
    value: "token",
    help: "An operator's token for --join, needed if the cluster has authentication enabled.",
    byDefault: "none",
    parse: z.string().trim().min(1, "give a token"),
    unset: null,
  },
  metricsListen: {
    value: "host:port,…",
    help: "Additional addresses that serve only metrics and probes, without TLS unless https.",
    byDefault: "none",
    parse: listenAddresses(),
    unset: [],
  },
  certFile: file("The TLS certificate for client connections."),
  keyFile: file("The private key of --cert-file."),
  trustedCaFile: file("The certificate authorities that client certificates are verified against."),
  clientCertAuth: booleanSwitch("Require a certificate from every client."),
  clientCertUsers: {
    value: "bool",
    help: "Authenticate a client as the user that is the common name of its certificate.",
    byDefault: "true",
    parse: booleanValue(),
  },
  clientCertAllowedCn: names("Accept only client certificates with one of these common names."),
  clientCertAllowedHostname: names("Accept only client certificates for one of these hosts."),
  clientCrlFile: file("The revocation list for client certificates."),
  autoTls: booleanSwitch("Use TLS for clients, with a self-signed certificate."),
  peerCertFile: file("The TLS certificate for connections between nodes."),
  peerKeyFile: file("The private key of --peer-cert-file."),
  peerClientCertFile: file("A separate certificate for outgoing connections to other nodes."),
  peerClientKeyFile: file("The private key of --peer-client-cert-file."),
  peerTrustedCaFile: file("The certificate authorities that other nodes are verified against."),
  peerCertAllowedCn: names("Accept only peer certificates with one of these common names."),
  peerCertAllowedHostname: names("Accept only peer certificates for one of these hosts."),
  peerSkipNameCheck: booleanSwitch("Do not require that a connecting node's certificate names it."),
  peerCrlFile: file("The revocation list for peer certificates."),
  peerAutoTls: booleanSwitch("Encrypt connections between nodes, without verifying certificates."),
  autoTlsDays: {
    value: "days",
    help: "How long self-signed certificates are valid.",
    byDefault: "365",
    parse: wholeNumber(1, 36_500),
  },
  tlsMinVersion: tlsVersion("The lowest TLS version to accept: TLS1.2 or TLS1.3.", "TLS1.2"),
  tlsMaxVersion: tlsVersion("The highest TLS version to accept: TLS1.2 or TLS1.3.", "TLS1.3"),
  cipherSuites: {
    value: "name,…",
    help: "The cipher suites to allow for TLS 1.2, by their IANA names.",
    byDefault: "those of Node.js",
    parse: cipherSuites(),
    unset: [],
  },
  allowPlain: booleanSwitch(
    "Also accept connections without TLS, while a cluster migrates to TLS.",
  ),
  insecure: booleanSwitch(
    "Allow listening without TLS on addresses that other machines can reach.",
  ),
  heartbeatMs: {
    value: "ms",
    help: "The interval at which the leader sends heartbeats.",
    byDefault: "a fifth of --election-ms, at most 100",
    parse: durationInUnit("ms", 10, 10_000),
    unset: 0,
  },
  electionMs: {
    value: "ms",
    help: "A node starts an election after one to two times this long without a leader.",
    byDefault: "500",
    parse: durationInUnit("ms", 50, 100_000),
  },
  leaseDrift: {
    value: "percent",
    help: "Let the leader serve reads from a lease, if clocks drift by at most this percentage.",
    byDefault: "off",
    parse: z
      .string()
      .trim()
      .toLowerCase()
      .regex(/^(off|[1-9]|[1-4]\d|50)$/, "use off, or a whole number from 1 to 50")
      .transform((text) => (text === "off" ? null : Number(text))),
  },
  snapshotEntries: {
    value: "count",
    help: "The number of log entries after which a snapshot is due.",
    byDefault: "100000",
    parse: wholeNumber(1, 100_000_000),
  },
  snapshotBytes: {
    value: "bytes",
    help: "The size of the log after which a snapshot is due.",
    byDefault: String(64 * 1024 * 1024),
    parse: byteSize(1024 * 1024, 1024 * 1024 * 1024),
  },
  diskQuotaBytes: {
    value: "bytes",
    help: "The maximum size of the data directory, near which writes that add data are refused.",
    byDefault: "the size of its file system",
    parse: byteSize(16 * 1024 * 1024, 1024 ** 5),
    unset: null,
  },
  quotaBytes: {
    value: "bytes",
    help: "The maximum memory for keys and leases, above which writes that add data are refused.",
    byDefault: "a quarter of the memory, or of a smaller disk",
    parse: byteSize(4 * 1024, 1024 ** 4),
    unset: null,
  },
  requestMemoryBytes: memoryPart("The memory for open requests, watches and responses."),
  logMemoryBytes: memoryPart(
    "The memory for the Raft log, above which writes wait for a snapshot.",
  ),
  backupMemoryBytes: memoryPart(
    "The memory for data that is replaced during a scheduled backup.",
    4,
  ),
  valueBytes: {
    value: "bytes",
    help: "The maximum size of a value.",
    byDefault: String(1.5 * 1024 * 1024),
    parse: byteSize(1024, VALUE_BYTES_MAX),
  },
  maxTxnOps: {
    value: "count",
    help: `The maximum number of operations in an etcd transaction, up to ${LONG_TXN_LENGTH_MAX}.`,
    byDefault: String(TXN_LENGTH_MAX),
    parse: wholeNumber(1, LONG_TXN_LENGTH_MAX),
  },
  historySeconds: {
    value: "seconds",
    help: "Seconds to keep history, or 0 until compacted. If unset, small history stays a day.",
    // Lets a watcher that was disconnected for a few minutes resume without missing events.
    byDefault: "300",
    parse: durationInUnit("s", 0, 366 * 86_400),
  },
  autoCompaction: {
    value: "policy",
    help: "Compact history as etcd does, keeping a time (periodic:8h) or a count (revision:1000).",
    byDefault: "none",
    parse: compactionPolicy(),
    unset: null,
  },
  watchProgressMs: {
    value: "ms",
    help: "The interval between progress notifications for idle etcd watches that ask for them.",
    // As in Kubernetes: a restarted API server can resume watches only from a recent revision.
    byDefault: "5000",
    parse: durationInUnit("ms", 100, 86_400_000),
  },
  backupTo: {
    value: "place",
    help: "Where to store scheduled backups: a shared directory, or s3://bucket/prefix.",
    byDefault: "none",
    parse: backupLocation(),
    unset: null,
  },
  backupEvery: {
    value: "time",
    help: "The interval between scheduled backups.",
    byDefault: "6h",
    parse: duration(),
  },
  backupKeep: {
    value: "count",
    help: "The number of scheduled backups to keep.",
    byDefault: "28",
    parse: wholeNumber(1, 10_000),
  },
  backupLogEvery: {
    value: "time",
    help: "The interval at which the log is archived to --backup-to, or 0 for never.",
    byDefault: "10s",
    parse: durationOrZero(),
  },
  backupRecipient: {
    value: "key,…",
    help: "The public keys of age to which scheduled backups and the archive are encrypted.",
    byDefault: "none",
    parse: stringList(),
    unset: [],
  },
  restoreFrom: {
    value: "place",
    help: "A backup, or a --backup-to location, to restore if all members start without data.",
    byDefault: "none",
    parse: backupLocation(),
    unset: null,
  },
  restoreTo: {
    value: "point",
    help: "The state that --restore-from restores: a time with an offset, a revision, or latest.",
    byDefault: "latest for a location",
    parse: restorePoint(),
    unset: null,
  },
  restoreIdentity: file("The secret keys of age with which --restore-from decrypts."),
  ignoreBackups: {
    value: "cluster,…",
    help: "Clusters whose backups in --backup-to must not block a first start: ids, all or none.",
    byDefault: "all, or none with --restore-from",
    parse: clusterIds(),
    unset: [],
  },
  clientConnections: {
    value: "count",
    help: "The maximum number of client connections. One address may have 10/11 of them.",
    byDefault: "depends on the memory, up to 12288",
    parse: wholeNumber(1, 10_000_000),
    unset: null,
  },
  clientRequests: {
    value: "count",
    help: "The maximum number of requests per second from one user or address.",
    byDefault: "no limit",
    parse: wholeNumber(1, 1_000_000),
    unset: null,
  },
  clientWatches: {
    value: "count",
    help: "The maximum number of watches per address. All addresses together may have 10% more.",
    byDefault: "100000",
    parse: wholeNumber(10, 100_000_000),
  },
  strictReconfigCheck: {
    value: "bool",
    help: "In the etcd API, add members or remove live voters only after 5 s with a stable leader.",
    byDefault: "true",
    parse: booleanValue(),
  },
  authToken: {
    value: "kind",
    help: "The tokens for etcd clients: simple, or jwt,sign-method=RS256,priv-key=file,ttl=5m.",
    byDefault: "simple",
    parse: z.string().regex(/^(simple|jwt)\s*(,|$)/, "use simple, or jwt,sign-method=RS256,…"),
  },
  authTokenTtl: {
    value: "seconds",
    help: "Seconds for which a simple token is valid. Using it after a tenth of them renews it.",
    byDefault: "300",
    parse: durationInUnit("s", 1, 366 * 86_400),
  },
  rootPassword: {
    value: "password",
    help: "If authentication is disabled at startup, enable it with this password for root.",
    byDefault: "none",
    parse: z.string().min(1, "give a password"),
    unset: null,
  },
  auditLog: {
    value: "path",
    help: "The file to write the audit log to as JSON lines, or - for standard output.",
    byDefault: "none",
    parse: z.string().min(1, "name a file, or -"),
    unset: null,
  },
  auditFailure: {
    value: "what",
    help: "What to do while the audit log cannot be written: ignore it, or refuse requests.",
    byDefault: "ignore",
    parse: oneOf(["ignore", "refuse"]),
  },
  logLevel: {
    value: "level",
    help: "The minimum level of log messages: debug, info, warn or error.",
    byDefault: "info",
    parse: oneOf(LOG_LEVELS),
  },
  logFormat: {
    value: "format",
    help: "The format of the log: json, pretty, or auto for pretty on a terminal.",
    byDefault: "auto",
    parse: oneOf(LOG_FORMATS),
  },
  logOutput: {
    value: "place,…",
    help: "Where to write the log: stdout, stderr or files.",
    byDefault: "stdout",
    parse: stringList(),
  },
  stopTimeout: {
    value: "seconds",
    help: "Seconds allowed for a stop, in which the node ends requests and archives its writes.",
    // Docker sends SIGKILL after 10 s.
    byDefault: "9",
    parse: durationInUnit("s", 2, 3_600),
  },
  statusSeconds: {
    value: "seconds",
    help: "How often the status is logged if it has changed, or 0 for never.",
    byDefault: "10",
    parse: durationInUnit("s", 0, 86_400),
  },
} as const satisfies Record<string, Setting>;

type Settings = typeof settings;
type Unset<S> = S extends { readonly unset: infer Value } ? Value : never;

export type SettingKey = keyof Settings;

/** The parsed value of each setting, before config.ts derives any values. */
export type SettingValues = {
  readonly [K in SettingKey]: z.output<Settings[K]["parse"]> | Unset<Settings[K]>;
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
