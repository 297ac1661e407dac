/** Every flag of etcd 3.4 to 3.7, and what `quorate etcd` does with it. */
import { flagOf, type SettingKey, settingsByFlag, variableOf } from "../settings.ts";

/** A `number` is a Go integer, and a `duration` a Go duration. */
export type FlagType = "text" | "bool" | "number" | "duration";

export type EtcdFlag = { readonly type: FlagType; readonly note: string } & (
  | {
      readonly use: "mapped";
      /** The corresponding setting of `quorate serve`. If null, `note` describes the effect. */
      readonly setting: SettingKey | null;
    }
  | { readonly use: "accepted" }
  | {
      readonly use: "refused";
      /** Whether this value is refused. Other values have no effect. */
      readonly refuses: (value: string, isFirstStart: boolean) => boolean;
      /**
       * If set by a variable or the file, the option only causes a warning. etcd 3.7 ignores it.
       */
      readonly isRefusedOnlyAsFlag?: true;
    }
);

function mapped(type: FlagType, setting: SettingKey | null, note = "") {
  return { use: "mapped", type, setting, note } as const;
}

/** The flag's value is copied to the setting unchanged. */
function copied(type: FlagType, setting: SettingKey, note = "") {
  return { use: "mapped", type, setting, note, isCopied: true } as const;
}

/** The flag is validated, but has no effect. */
function accepted(type: FlagType, note: string) {
  return { use: "accepted", type, note } as const;
}

function refused(
  type: FlagType,
  note: string,
  refuses: (value: string, isFirstStart: boolean) => boolean = () => true,
) {
  return { use: "refused", type, note, refuses } as const;
}

const NO_BBOLT = "Quorate has no bbolt database.";
const CHECKED = "Members always compare their data.";
const NO_TRACING = "Quorate exports no traces.";
const NO_DISCOVERY = "It applies only to discovery, which is not supported.";
const NO_PROXY = "It applies only to the v2 proxy, which is not supported.";
const OWN_SNAPSHOTS = "Quorate decides how many log entries and snapshots to keep.";
const OWN_KEEPALIVE = "Quorate detects dead connections itself, and accepts pings at any rate.";
const OWN_TIMEOUTS = "Timeouts between members follow from the heartbeat interval.";
const SMALL_STEPS = "Compaction always runs in small steps.";
const SLOW_WORK = "Quorate logs work that blocks it for more than 50 ms.";
const LEASE_TIME = "The remaining time of a lease always survives elections and restarts.";
const NO_ROTATION = "Rotate log files with another tool, by copying and truncating them.";
const NO_DOWNGRADE = "Quorate has no downgrade API.";
const NO_MLOCK = "Memory is not locked, so disable swap instead.";
const OWN_GATEWAY = "The JSON gateway makes no connection that would need it.";
const OBSOLETE = "etcd ignores it too.";
const NO_V2 = "The v2 API is not supported.";
/** etcd's default cost. Quorate's scrypt hash takes about as long, and far more memory. */
const BCRYPT_COST = 10;

const discovery = refused(
  "text",
  "Discovery is not supported for a new data directory: list the members in --initial-cluster.",
  (_, isFirstStart) => isFirstStart,
);

const table = {
  // Member
  "config-file": mapped("text", null, "Reads a YAML file, in place of all flags and variables."),
  name: mapped("text", "name", "The default is 'default'."),
  "data-dir": mapped("text", "dataDir", "The default is '<name>.etcd'."),
  "wal-dir": mapped("text", null, "Read to convert etcd's data. New data goes to --data-dir."),
  "listen-client-urls": mapped("text", "clientListen", "The default is http://localhost:2379."),
  "listen-client-http-urls": mapped("text", "clientListen", "All addresses serve gRPC and HTTP."),
  "listen-peer-urls": mapped("text", "peerListen", "The default is http://localhost:2380."),
  "listen-metrics-urls": mapped("text", "metricsListen"),
  "heartbeat-interval": mapped("number", "heartbeatMs", "The default is 100, the minimum 10."),
  "election-timeout": mapped("number", "electionMs", "The default is 1000, the minimum 50."),
  "quota-backend-bytes": mapped("number", "quotaBytes", "Data that fits in etcd fits here too."),
  "max-request-bytes": mapped("number", "valueBytes", "The maximum is 8 MiB."),
  "max-txn-ops": mapped("number", "maxTxnOps", "The maximum is 10000."),
  "max-concurrent-streams": accepted("number", "Quorate limits streams by their memory."),
  "snapshot-count": accepted("number", "Snapshots hold all data, so Quorate schedules them."),
  "snapshot-catchup-entries": accepted("number", OWN_SNAPSHOTS),
  "max-snapshots": accepted("number", OWN_SNAPSHOTS),
  "max-wals": accepted("number", OWN_SNAPSHOTS),
  "initial-election-tick-advance": accepted("bool", "Quorate times the first election itself."),
  "backend-batch-interval": accepted("duration", NO_BBOLT),
  "backend-batch-limit": accepted("number", NO_BBOLT),
  "backend-bbolt-freelist-type": accepted("text", NO_BBOLT),
  "bootstrap-defrag-threshold-megabytes": accepted("number", NO_BBOLT),
  "grpc-keepalive-min-time": accepted("duration", OWN_KEEPALIVE),
  "grpc-keepalive-interval": accepted("duration", OWN_KEEPALIVE),
  "grpc-keepalive-timeout": accepted("duration", OWN_KEEPALIVE),
  "socket-reuse-address": accepted("bool", "SO_REUSEADDR is always set."),
  "socket-reuse-port": accepted("bool", "Ports are never shared with another process."),
  "raft-read-timeout": accepted("duration", OWN_TIMEOUTS),
  "raft-write-timeout": accepted("duration", OWN_TIMEOUTS),
  "memory-mlock": accepted("bool", NO_MLOCK),
  "feature-gates": accepted("text", "No feature of Quorate depends on a gate."),
  version: mapped("bool", null, "Prints the version and exits."),

  // Cluster
  "advertise-client-urls": mapped("text", "clientUrl", "Unix sockets are not advertised."),
  "initial-advertise-peer-urls": mapped("text", "peerUrl"),
  "initial-cluster": mapped("text", "initialCluster"),
  "initial-cluster-state": copied("text", "initialClusterState"),
  "initial-cluster-token": copied("text", "initialClusterToken"),
  "strict-reconfig-check": copied("bool", "strictReconfigCheck"),
  "force-new-cluster": mapped("bool", null, "Runs quorate recover before the node starts."),
  "pre-vote": accepted("bool", "Pre-vote is always enabled."),
  "max-learners": mapped("number", "maxLearners"),
  "auto-compaction-mode": mapped("text", "autoCompaction"),
  "auto-compaction-retention": mapped("text", "autoCompaction", "By default, history is kept."),
  "compaction-batch-limit": accepted("number", SMALL_STEPS),
  "compaction-sleep-interval": accepted("duration", SMALL_STEPS),
  "watch-progress-notify-interval": mapped("duration", "watchProgressMs", "The default is 10m."),
  "corrupt-check-time": accepted("duration", CHECKED),
  "compact-hash-check-time": accepted("duration", CHECKED),
  "downgrade-check-time": accepted("duration", NO_DOWNGRADE),
  "next-cluster-version-compatible": accepted("bool", NO_DOWNGRADE),
  "unsafe-no-fsync": accepted("bool", "Writes are always synced to disk."),

  // Discovery
  discovery,
  "discovery-srv": discovery,
  "discovery-endpoints": discovery,
  "discovery-token": accepted("text", NO_DISCOVERY),
  "discovery-srv-name": accepted("text", NO_DISCOVERY),
  "discovery-fallback": accepted("text", NO_DISCOVERY),
  "discovery-proxy": accepted("text", NO_DISCOVERY),
  "discovery-dial-timeout": accepted("duration", NO_DISCOVERY),
  "discovery-request-timeout": accepted("duration", NO_DISCOVERY),
  "discovery-keepalive-time": accepted("duration", NO_DISCOVERY),
  "discovery-keepalive-timeout": accepted("duration", NO_DISCOVERY),
  "discovery-insecure-transport": accepted("bool", NO_DISCOVERY),
  "discovery-insecure-skip-tls-verify": accepted("bool", NO_DISCOVERY),
  "discovery-cert": accepted("text", NO_DISCOVERY),
  "discovery-key": accepted("text", NO_DISCOVERY),
  "discovery-cacert": accepted("text", NO_DISCOVERY),
  "discovery-user": accepted("text", NO_DISCOVERY),
  "discovery-password": accepted("text", NO_DISCOVERY),

  // Security
  "cert-file": copied("text", "certFile"),
  "key-file": copied("text", "keyFile"),
  "client-cert-file": accepted("text", OWN_GATEWAY),
  "client-key-file": accepted("text", OWN_GATEWAY),
  "trusted-ca-file": copied("text", "trustedCaFile", "It also makes certificates mandatory."),
  "client-cert-auth": mapped(
    "bool",
    "clientCertAuth",
    "The common name of a client's certificate also identifies its user.",
  ),
  "client-crl-file": copied("text", "clientCrlFile"),
  "client-cert-allowed-hostname": copied("text", "clientCertAllowedHostname"),
  "auto-tls": mapped("bool", "autoTls", "--cert-file takes precedence."),
  "peer-cert-file": copied("text", "peerCertFile", "It needs --peer-trusted-ca-file."),
  "peer-key-file": copied("text", "peerKeyFile"),
  "peer-client-cert-file": copied("text", "peerClientCertFile"),
  "peer-client-key-file": copied("text", "peerClientKeyFile"),
  "peer-trusted-ca-file": copied("text", "peerTrustedCaFile"),
  "peer-client-cert-auth": mapped("bool", null, "Always on with --peer-cert-file, which it needs."),
  "peer-crl-file": copied("text", "peerCrlFile"),
  "peer-cert-allowed-cn": copied("text", "peerCertAllowedCn"),
  "peer-cert-allowed-hostname": copied("text", "peerCertAllowedHostname"),
  "peer-skip-client-san-verification": copied("bool", "peerSkipNameCheck"),
  "peer-auto-tls": mapped("bool", "peerAutoTls", "--peer-cert-file takes precedence."),
  "self-signed-cert-validity": mapped("number", "autoTlsDays", "etcd's flag counts years."),
  "cipher-suites": copied("text", "cipherSuites", "RC4 and 3DES are never offered."),
  "tls-min-version": copied("text", "tlsMinVersion"),
  "tls-max-version": copied("text", "tlsMaxVersion"),
  cors: mapped(
    "text",
    "allowOrigin",
    "By default, other origins are refused. * also allows writes.",
  ),
  "host-whitelist": mapped(
    "text",
    "allowHost",
    "The default is *. The node's own host names are always allowed.",
  ),
  "auth-token": copied("text", "authToken"),
  "auth-token-ttl": mapped("number", "authTokenTtl"),
  "bcrypt-cost": refused(
    "number",
    `A cost above ${BCRYPT_COST} is not supported: Quorate uses scrypt, at a fixed cost.`,
    (cost) => Number(cost) > BCRYPT_COST,
  ),
  "enable-grpc-gateway": mapped("bool", null, "false also disables the HTTP API and the console."),

  // Logging and monitoring
  "log-level": mapped("text", "logLevel", "dpanic, panic and fatal count as error."),
  debug: mapped("bool", "logLevel"),
  "log-format": mapped("text", "logFormat"),
  "log-outputs": mapped("text", "logOutput", "default and systemd/journal mean stderr."),
  "log-output": mapped("text", "logOutput", "The old name of --log-outputs."),
  logger: accepted("text", "Quorate has one logger."),
  "log-package-levels": accepted("text", "One level applies to all messages."),
  "enable-log-rotation": accepted("bool", NO_ROTATION),
  "log-rotation-config-json": accepted("text", NO_ROTATION),
  "warning-apply-duration": accepted("duration", SLOW_WORK),
  "warning-unary-request-duration": accepted("duration", SLOW_WORK),
  metrics: accepted("text", "All metrics are always exported."),
  "enable-pprof": accepted("bool", "Quorate serves no profiles."),
  "enable-distributed-tracing": accepted("bool", NO_TRACING),
  "distributed-tracing-address": accepted("text", NO_TRACING),
  "distributed-tracing-service-name": accepted("text", NO_TRACING),
  "distributed-tracing-instance-id": accepted("text", NO_TRACING),
  "distributed-tracing-sampling-rate": accepted("number", NO_TRACING),

  // Version 2
  "enable-v2": { ...refused("bool", NO_V2, (isOn) => isOn === "true"), isRefusedOnlyAsFlag: true },
  "experimental-enable-v2v3": { ...refused("text", NO_V2), isRefusedOnlyAsFlag: true },
  "v2-deprecation": mapped(
    "text",
    null,
    "With write-only-skip-check, write-only-drop-data or gone, a swap leaves out v2 keys.",
  ),
  proxy: refused("text", "The v2 proxy is not supported.", (mode) => mode !== "off"),
  "proxy-failure-wait": accepted("number", NO_PROXY),
  "proxy-refresh-interval": accepted("number", NO_PROXY),
  "proxy-dial-timeout": accepted("number", NO_PROXY),
  "proxy-write-timeout": accepted("number", NO_PROXY),
  "proxy-read-timeout": accepted("number", NO_PROXY),

  // Experimental flags that became feature gates
  "experimental-initial-corrupt-check": accepted("bool", CHECKED),
  "experimental-compact-hash-check-enabled": accepted("bool", CHECKED),
  "experimental-enable-lease-checkpoint": accepted("bool", LEASE_TIME),
  "experimental-enable-lease-checkpoint-persist": accepted("bool", LEASE_TIME),
  "experimental-stop-grpc-service-on-defrag": accepted("bool", NO_BBOLT),
  "experimental-txn-mode-write-with-shared-buffer": accepted("bool", NO_BBOLT),
} as const satisfies Record<string, EtcdFlag>;

export type FlagName = keyof typeof table;

export const DIRECTLY_MAPPED_FLAGS = Object.entries(table).flatMap(([name, flag]) =>
  "isCopied" in flag ? [[name as FlagName, flag.setting] as const] : [],
);

/** Flags that older versions have with the prefix `experimental-`. */
const WERE_EXPERIMENTAL: readonly FlagName[] = [
  "backend-bbolt-freelist-type",
  "bootstrap-defrag-threshold-megabytes",
  "compact-hash-check-time",
  "compaction-batch-limit",
  "compaction-sleep-interval",
  "corrupt-check-time",
  "distributed-tracing-address",
  "distributed-tracing-instance-id",
  "distributed-tracing-sampling-rate",
  "distributed-tracing-service-name",
  "downgrade-check-time",
  "enable-distributed-tracing",
  "memory-mlock",
  "peer-skip-client-san-verification",
  "snapshot-catchup-entries",
  "warning-apply-duration",
  "warning-unary-request-duration",
  "watch-progress-notify-interval",
];

const OBSOLETE_FLAGS = [
  ["cluster-active-size", "cluster-remove-delay", "cluster-sync-interval", "config", "force"],
  ["max-result-buffer", "max-retry-attempts", "peer-heartbeat-interval", "peer-election-timeout"],
  ["retry-interval", "snapshot", "v", "vv", "test.coverprofile", "test.outputdir"],
].flat();

/** All flags by their names, without dashes. */
export const etcdFlags: ReadonlyMap<string, EtcdFlag> = new Map<string, EtcdFlag>([
  ...Object.entries(table),
  ...WERE_EXPERIMENTAL.map((name) => [`experimental-${name}`, table[name]] as const),
  ...OBSOLETE_FLAGS.map((name) => [name, accepted("text", OBSOLETE)] as const),
]);

/** Whether etcd ignores this obsolete flag. Like `bool` flags, these need no value. */
export function isObsolete(name: string): boolean {
  return OBSOLETE_FLAGS.includes(name);
}

/** The environment variable of a flag. */
export function etcdVariableOf(name: string): string {
  return `ETCD_${name.replaceAll("-", "_").toUpperCase()}`;
}

/** The flag or variable with which `quorate etcd` takes a flag of `quorate serve`. */
export function etcdNameOf(name: string): string {
  if (etcdFlags.has(name) || !settingsByFlag.has(name)) return `--${name}`;
  const found = [...etcdFlags].find(([, flag]) => {
    return flag.use === "mapped" && flag.setting !== null && flagOf(flag.setting) === name;
  });
  return found === undefined ? variableOf(name) : `--${found[0]}`;
}
