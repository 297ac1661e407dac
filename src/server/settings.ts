/** The settings of a node. Each is a flag, an environment variable, and a key of the file. */
import { resolve } from "node:path";
import { z } from "zod";
import { VALUE_BYTES_MAX } from "../kv/key.ts";
import {
  address,
  addressOrSocket,
  allowedHosts,
  allowedOrigins,
  backupPlace,
  clientUrl,
  clientUrls,
  cluster,
  duration,
  filePath,
  nodeName,
  oneOf,
  peerUrl,
  size,
  timeIn,
  yesOrNo,
  wholeNumber,
} from "./config-values.ts";

export interface Setting {
  /** The placeholder in the help. In the file, `bool` takes a boolean, and `…` an array. */
  readonly value: string;
  readonly help: string;
  /** Text that `parse` reads. If the setting has an `unset` value, a description of it. */
  readonly byDefault: string;
  /** Reads the value from text. */
  readonly parse: z.ZodType;
  /** The value if the operator gives none. The empty text is replaced in config.ts. */
  readonly unset?: null | "" | 0 | readonly [];
  /** The flag alone means `true`. */
  readonly isSwitch?: true;
}

/** A file that a node reads, or null. */
function file(help: string) {
  return { value: "path", help, byDefault: "none", parse: filePath(), unset: null } as const;
}

/** Something that a node does only if it is told to. */
function aSwitch(help: string) {
  return { value: "bool", help, byDefault: "false", parse: yesOrNo(), isSwitch: true } as const;
}

const LOG_LEVELS = ["debug", "info", "warn", "error"] as const;
const LOG_FORMATS = ["auto", "pretty", "json"] as const;

/** By their names in Config. The flag `--data-dir` is `dataDir`. */
export const settings = {
  name: {
    value: "name",
    help: "this node's name, unlike that of any other member",
    byDefault: "n1",
    parse: nodeName(),
  },
  dataDir: {
    value: "path",
    help: "where this node alone keeps its data",
    byDefault: "./quorate-data",
    parse: z
      .string()
      .min(1, "name a directory")
      .transform((path) => resolve(path)),
  },
  clientListen: {
    value: "host:port",
    help: "the address to serve clients on, or unix:<path> for a socket",
    byDefault: "127.0.0.1:4001",
    parse: addressOrSocket(),
  },
  clientUrl: {
    value: "url",
    help: "how clients reach this very node, also through a proxy: https and a path may be in it",
    byDefault: "http://<client-listen>",
    parse: clientUrl(),
    unset: "",
  },
  allowHost: {
    value: "name,…",
    help: "more names that clients may reach this node by",
    byDefault: "none",
    parse: allowedHosts(),
    unset: [],
  },
  allowOrigin: {
    value: "origin,…",
    help: "let web pages of these origins use this node; *: let those of any origin read",
    byDefault: "none",
    parse: allowedOrigins(),
    unset: [],
  },
  peerListen: {
    value: "host:port",
    help: "the address to serve the other nodes on",
    byDefault: "127.0.0.1:5001",
    parse: address(),
  },
  peerUrl: {
    value: "url",
    help: "how the other nodes reach this one",
    byDefault: "as in --initial-cluster, else http://<peer-listen>",
    parse: peerUrl(),
    unset: "",
  },
  initialCluster: {
    value: "name=url,…",
    help: "found a cluster: the peer URLs of all members, the same on every node",
    byDefault: "this node alone",
    parse: cluster(),
    unset: null,
  },
  initialClusterState: {
    value: "state",
    help: "existing: join the cluster of --initial-cluster, which has added this node's peer URL",
    byDefault: "new",
    parse: oneOf(["new", "existing"]),
  },
  initialClusterToken: {
    value: "text",
    help: "separates clusters that are founded with the same --initial-cluster",
    byDefault: "none",
    parse: z.string(),
    unset: null,
  },
  maxLearners: {
    value: "count",
    help: "how many learners clients of etcd may add",
    byDefault: "1",
    parse: wholeNumber(0, 255),
  },
  join: {
    value: "url,…",
    help: "join a running cluster instead: the client URL of any member",
    byDefault: "none",
    parse: clientUrls(),
    unset: [],
  },
  joinToken: {
    value: "token",
    help: "where the cluster has users: a token of an operator, for --join",
    byDefault: "none",
    parse: z.string().trim().min(1, "give a token"),
    unset: null,
  },
  certFile: file("speak TLS to clients, with this certificate"),
  keyFile: file("the private key of --cert-file"),
  trustedCaFile: file("the authorities of client certificates; each that is shown is checked"),
  clientCertAuth: aSwitch("serve only clients that show a certificate"),
  clientCrlFile: file("the client certificates that were revoked"),
  autoTls: aSwitch("speak TLS to clients, with a certificate that this node makes"),
  peerCertFile: file("speak TLS to the other nodes, with this certificate"),
  peerKeyFile: file("the private key of --peer-cert-file"),
  peerTrustedCaFile: file("the authorities of the other nodes' certificates"),
  peerCrlFile: file("the certificates of nodes that were revoked"),
  peerAutoTls: aSwitch("encrypt what the nodes say, without checking who they are"),
  allowPlain: aSwitch("also serve connections without TLS, while a cluster moves to it"),
  insecure: aSwitch("listen beyond this machine without TLS, so that who reaches it may do all"),
  heartbeatMs: {
    value: "ms",
    help: "how often a leader shows that it is there",
    byDefault: "a fifth of --election-ms, at most 100",
    parse: timeIn("ms", 10, 10_000),
    unset: 0,
  },
  electionMs: {
    value: "ms",
    help: "elect a new leader after a silence of once to twice this",
    byDefault: "500",
    parse: timeIn("ms", 50, 100_000),
  },
  leaseDrift: {
    value: "percent",
    help: "let the leader answer reads by itself, if no two clocks differ more in speed; or off",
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
    help: "write a snapshot after so many log entries",
    byDefault: "100000",
    parse: wholeNumber(1, 100_000_000),
  },
  snapshotBytes: {
    value: "bytes",
    help: "or after so many bytes of log",
    byDefault: String(64 * 1024 * 1024),
    parse: size(1024 * 1024, 1024 * 1024 * 1024),
  },
  diskQuotaBytes: {
    value: "bytes",
    help: "limit the data directory: near this, writes that need more are refused",
    byDefault: "all that its file system has",
    parse: size(16 * 1024 * 1024, 1024 ** 5),
    unset: null,
  },
  quotaBytes: {
    value: "bytes",
    help: "limit the memory for keys and leases: beyond this, writes that need more are refused",
    byDefault: "a quarter of the memory, or of a smaller disk",
    parse: size(4 * 1024, 1024 ** 4),
    unset: null,
  },
  valueBytes: {
    value: "bytes",
    help: "the largest value that clients may write",
    byDefault: String(1.5 * 1024 * 1024),
    parse: size(1024, VALUE_BYTES_MAX),
  },
  historySeconds: {
    value: "seconds",
    help: "keep old revisions for so long; 0: until clients compact them, and they use the quota",
    // A client that was disconnected for some minutes can still get all events since.
    byDefault: "300",
    parse: timeIn("s", 0, 366 * 86_400),
  },
  backupTo: {
    value: "place",
    help: "keep backups in a folder that all nodes share, or in s3://bucket/prefix",
    byDefault: "none",
    parse: backupPlace(),
    unset: null,
  },
  backupEvery: {
    value: "time",
    help: "the time from one of these backups to the next",
    byDefault: "6h",
    parse: duration(),
  },
  backupKeep: {
    value: "count",
    help: "how many of them to keep",
    byDefault: "28",
    parse: wholeNumber(1, 10_000),
  },
  clientRequests: {
    value: "count",
    help: "how many requests a second one user or address may make",
    byDefault: "no limit",
    parse: wholeNumber(1, 1_000_000),
    unset: null,
  },
  strictReconfigCheck: {
    value: "bool",
    help: "let clients of etcd change voters only after 5 seconds with one leader, as etcd does",
    byDefault: "true",
    parse: yesOrNo(),
  },
  authToken: {
    value: "kind",
    help:
      "what clients of etcd get for a password: simple, or jwt,pub-key=file,priv-key=file," +
      "sign-method=RS256,ttl=5m",
    byDefault: "simple",
    parse: z.string().regex(/^(simple|jwt(,[a-z-]+=[^,]+)+)$/, "use simple, or jwt,pub-key=file,…"),
  },
  auditLog: {
    value: "path",
    help: "record who does what as lines of JSON: a file, or - for standard output",
    byDefault: "none",
    parse: z.string().min(1, "name a file, or -"),
    unset: null,
  },
  auditFailure: {
    value: "what",
    help: "while the audit log cannot be written: lose lines (ignore), or refuse requests (refuse)",
    byDefault: "ignore",
    parse: oneOf(["ignore", "refuse"]),
  },
  logLevel: {
    value: "level",
    help: `the least important lines to log: ${LOG_LEVELS.join(", ")}`,
    byDefault: "info",
    parse: oneOf(LOG_LEVELS),
  },
  logFormat: {
    value: "format",
    help: "json, pretty, or auto: pretty on a terminal",
    byDefault: "auto",
    parse: oneOf(LOG_FORMATS),
  },
  statusSeconds: {
    value: "seconds",
    help: "log how the node is doing so often; 0: never",
    byDefault: "10",
    parse: timeIn("s", 0, 86_400),
  },
} as const satisfies Record<string, Setting>;

export type Key = keyof typeof settings;

export const keys = Object.keys(settings) as readonly Key[];

/** The settings by their flags, in the order of the help. */
export const settingsByFlag: ReadonlyMap<string, Setting> = new Map(
  keys.map((key) => [flagOf(key), settings[key]]),
);

/** The flag without its dashes. */
export function flagOf(key: Key): string {
  return key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** The environment variable of a flag such as `data-dir`. */
export function variableOf(flag: string): string {
  return `QUORATE_${flag.replaceAll("-", "_").toUpperCase()}`;
}
