/** The precedence and validation of settings. */
import { mkdirSync } from "node:fs";
import { expect, test } from "vitest";
import { InputError } from "../../../src/lib/input-error.ts";
import { NATIVE_BEHAVIOR } from "../../../src/server/config/compatibility.ts";
import { formatAsFlags } from "../../../src/server/config/config.ts";
import { settingsByFlag, variableOf } from "../../../src/server/config/settings.ts";
import { configWith } from "./configuration.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

type Values = Record<string, string>;

function resolve(given: { flags?: Values; env?: Values; file?: unknown } = {}) {
  const { flags = {}, env = {}, file } = given;
  const text = typeof file === "string" ? file : JSON.stringify(file);
  return configWith(flags, env, file === undefined ? null : { path: "q.json", text });
}

function errorMessage(given: Parameters<typeof resolve>[0]): string {
  try {
    resolve(given);
  } catch (error) {
    if (error instanceof InputError) return error.message;
    throw error;
  }
  return "(none)";
}

const THREE = "n1=http://127.0.0.1:5001,n2=http://127.0.0.1:5002,n3=http://127.0.0.1:5003";

test("the defaults configure a single node on loopback", () => {
  expect(resolve()).toEqual({
    name: "n1",
    dataDir: `${process.cwd()}/quorate-data`,
    clientListen: [{ host: "127.0.0.1", port: 4001, isTls: false }],
    clientUrls: ["http://127.0.0.1:4001"],
    clientUrl: "http://127.0.0.1:4001",
    allowHost: [],
    allowOrigin: [],
    peerListen: [{ host: "127.0.0.1", port: 5001, isTls: false }],
    peerUrls: ["http://127.0.0.1:5001"],
    metricsListen: [],
    peerUrl: "http://127.0.0.1:5001",
    initialCluster: null,
    join: [],
    joinToken: null,
    rootPassword: null,
    restoreFrom: null,
    restoreTo: null,
    restoreIdentity: null,
    ignoreBackups: [],
    ignoreCallers: [],
    certFile: null,
    keyFile: null,
    trustedCaFile: null,
    clientCertAuth: false,
    clientCrlFile: null,
    autoTls: false,
    peerCertFile: null,
    peerKeyFile: null,
    peerTrustedCaFile: null,
    peerCrlFile: null,
    peerAutoTls: false,
    clientCertUsers: true,
    clientCertAllowedCn: [],
    clientCertAllowedHostname: [],
    peerClientCertFile: null,
    peerClientKeyFile: null,
    peerCertAllowedCn: [],
    peerCertAllowedHostname: [],
    peerSkipNameCheck: false,
    autoTlsDays: 365,
    tlsMinVersion: "TLS1.2",
    tlsMaxVersion: "TLS1.3",
    cipherSuites: [],
    allowPlain: false,
    insecure: false,
    heartbeatMs: 100,
    electionMs: 500,
    leaseDrift: null,
    slowDiskHandover: true,
    slowLinkHandover: true,
    snapshotEntries: 100_000,
    snapshotBytes: 64 * 1024 * 1024,
    hasSnapshotLimits: false,
    diskQuotaBytes: null,
    quotaBytes: null,
    valueBytes: 1.5 * 1024 * 1024,
    historySeconds: 300,
    keepsSmallHistory: true,
    autoCompaction: null,
    watchProgressMs: 5_000,
    clientWatches: 100_000,
    clientConnections: null,
    requestMemoryBytes: null,
    logMemoryBytes: null,
    backupMemoryBytes: null,
    authTokenTtl: 300,
    logOutput: ["stdout"],
    forcesNewCluster: false,
    dropsV2Keys: false,
    etcdName: null,
    initialClusterState: "new",
    initialClusterToken: null,
    maxLearners: 1,
    backupTo: null,
    backupEvery: "6h",
    backupKeep: 28,
    backupLogEvery: "10s",
    backupRecipient: [],
    clientRequests: null,
    strictReconfigCheck: true,
    authToken: "simple",
    auditLog: null,
    auditFailure: "ignore",
    logLevel: "info",
    logFormat: "auto",
    statusSeconds: 10,
    stopTimeout: 9,
    ...NATIVE_BEHAVIOR,
    walDir: null,
    quotaCountsLikeEtcd: false,
    maxTxnOps: 128,
    servesHttpApis: true,
  });
});

test("flags override variables, which override the file, which overrides defaults", () => {
  const file = { name: "from-file", "election-ms": 900 };
  const env = { QUORATE_NAME: "from-env" };
  const flags = { name: "from-flag" };
  expect(resolve({ file, env, flags }).name).toBe("from-flag");
  expect(resolve({ file, env }).name).toBe("from-env");
  expect(resolve({ file }).name).toBe("from-file");
  expect(resolve({ file, env, flags }).electionMs).toBe(900);
  expect(resolve({ file: { "election-ms": "900" } }).electionMs).toBe(900);
});

test("an empty environment variable counts as unset", () => {
  expect(resolve({ env: { QUORATE_NAME: "" } }).name).toBe("n1");
});

test("an empty root password is refused, as it would leave authentication disabled", () => {
  for (const QUORATE_ROOT_PASSWORD of ["", "\n"]) {
    expect(errorMessage({ env: { QUORATE_ROOT_PASSWORD } })).toContain("give a password");
  }
});

test("every setting has a unique environment variable", () => {
  const variables = [...settingsByFlag.keys()].map(variableOf);
  expect(variables).toContain("QUORATE_CLIENT_LISTEN");
  expect(new Set(variables).size).toBe(settingsByFlag.size);
});

test("advertised URLs default to the listen address or the --initial-cluster entry", () => {
  const flags = { name: "n2", "initial-cluster": THREE, "client-listen": "[::1]:4444" };
  const config = resolve({ flags: { ...flags, "peer-listen": "0.0.0.0:5002", insecure: "true" } });
  expect(config.clientUrl).toBe("http://[::1]:4444");
  expect(config.peerUrl).toBe("http://127.0.0.1:5002");
  expect([...(config.initialCluster?.keys() ?? [])]).toEqual(["n1", "n2", "n3"]);
});

test("URLs are normalized: host case, default port and trailing slash", () => {
  expect(resolve({ flags: { "client-url": "http://LOCALHOST:80/" } }).clientUrl).toBe(
    "http://localhost",
  );
});

test("client URLs may use https and a path, for nodes behind a proxy", () => {
  const flags = { "client-url": "https://kv.example.org/n1/", join: "https://kv.example.org/n2" };
  const { clientUrl, join } = resolve({ flags });
  expect({ clientUrl, join }).toEqual({
    clientUrl: "https://kv.example.org/n1",
    join: ["https://kv.example.org/n2"],
  });
});

test.each([
  [{ "heartbeat-ms": "fast" }, '--heartbeat-ms cannot be "fast": use a whole number from 10'],
  [{ "heartbeat-ms": "" }, '--heartbeat-ms cannot be "": use a whole number from 10'],
  [{ "heartbeat-ms": "1e3" }, '--heartbeat-ms cannot be "1e3"'],
  [{ "heartbeat-ms": "-50" }, '--heartbeat-ms cannot be "-50"'],
  [{ "heartbeat-ms": "9" }, '--heartbeat-ms cannot be "9": use a whole number from 10 to 10000'],
  [
    { "heartbeat-ms": "50", "election-ms": "249" },
    "--election-ms 249 is too short for --heartbeat-ms 50: use at least 250",
  ],
  ...["abc", "0.1", "-1", "0", "51", "", "5x"].map((text): [Values, string] => [
    { "lease-drift": text },
    `--lease-drift cannot be "${text}": use off, or a whole number from 1 to 50`,
  ]),
  [{ name: "a b" }, '--name cannot be "a b": use 1-128 characters'],
  [{ "data-dir": "" }, '--data-dir cannot be "": name a directory'],
  [{ "client-listen": "unix:/run/q" }, "--client-url is required when a node listens on a socket"],
  [{ "client-listen": "4001" }, '--client-listen cannot be "4001": use host:port'],
  [{ "client-listen": "127.0.0.1:65536" }, "--client-listen cannot be"],
  [
    { "client-listen": "127.0.0.1:0", "initial-cluster": THREE },
    "--client-url is required when a node listens on port 0",
  ],
  [
    { "peer-listen": "127.0.0.1:0", join: "http://127.0.0.1:4002" },
    "--peer-url is required when a node listens on port 0",
  ],
  [{ "client-listen": "0.0.0.0:0" }, "--client-url is required when a node listens on 0.0.0.0"],
  [{ "client-listen": "0.0.0.0:4001" }, "--client-url is required when a node listens on 0.0.0.0"],
  [{ "client-listen": "10.0.0.1:4001" }, "--client-listen 10.0.0.1 has no TLS: anyone who can"],
  [{ "peer-listen": "10.0.0.1:5001" }, "--peer-listen 10.0.0.1 has no TLS: anyone who can"],
  [{ "peer-listen": "127.0.0.1:4001" }, "--client-listen and --peer-listen both use port 4001"],
  [{ "client-url": "4001" }, "--client-url cannot be"],
  [{ "peer-url": "127.0.0.1:5001" }, "--peer-url cannot be"],
  [{ "backup-every": "6" }, "--backup-every cannot be"],
  [{ "history-seconds": "500ms" }, "--history-seconds cannot be"],
  [{ "quota-bytes": "2,5GB" }, "--quota-bytes cannot be"],
  ...["a.example:80", "http://a.example", "a b", "", "a/b", ",", "*.a"].map(
    (text): [Values, string] => [{ "allow-host": text }, `--allow-host cannot be "${text}": use`],
  ),
  ...["app.example", "https://a.example/x", "null", "", "*.a.example"].map(
    (text): [Values, string] => [
      { "allow-origin": text },
      `--allow-origin cannot be "${text}": use`,
    ],
  ),
  [{ "client-url": "http://a/path?query" }, "--client-url cannot be"],
  [{ "client-url": "https://user:password@a" }, "--client-url cannot be"],
  [{ "client-url": "ftp://a" }, "--client-url cannot be"],
  [{ "peer-url": "http://a/path" }, "--peer-url cannot be"],
  [{ "initial-cluster": "n1" }, '--initial-cluster cannot be "n1": use name=url,name=url'],
  [{ "initial-cluster": "n1=http://a:1,n1=http://b:1" }, "--initial-cluster cannot be"],
  [{ "initial-cluster": "n1=http://a:1,n2=http://a:1" }, "--initial-cluster cannot be"],
  [{ "initial-cluster": THREE, name: "n4" }, "lists n1, n2, n3, but not this node: add n4=<url>"],
  [
    { "initial-cluster": THREE, "peer-url": "http://127.0.0.1:5009" },
    "--peer-url is http://127.0.0.1:5009, but --initial-cluster says n1=http://127.0.0.1:5001",
  ],
  ...["", "gs://bucket", "s3://", "s3://key:secret@bucket"].map((text): [Values, string] => [
    { "backup-to": text },
    `--backup-to cannot be "${text}": name a directory, or s3://bucket/prefix`,
  ]),
  [{ "backup-every": "0h" }, '--backup-every cannot be "0h": use a duration such as 30m, 6h or 1d'],
  [
    { "backup-log-every": "5" },
    '--backup-log-every cannot be "5": use a duration from 1s to 1d, or 0 for never',
  ],
  [{ "backup-keep": "0" }, '--backup-keep cannot be "0": use a whole number from 1 to 10000'],
  [{ "log-level": "loud" }, '--log-level cannot be "loud": use one of debug, info, warn, error'],
])("%j is refused", (flags, expected) => {
  const message = errorMessage({ flags });
  expect(message).toContain(expected);
  expect(message).not.toContain("\n");
});

test("an error names the variable or file key that has the invalid value", () => {
  const env = { QUORATE_HEARTBEAT_MS: "x" };
  expect(errorMessage({ env })).toMatch(/^QUORATE_HEARTBEAT_MS cannot be "x"/);
  const file = { "heartbeat-ms": "x" };
  expect(errorMessage({ file })).toMatch(/^"heartbeat-ms" in q.json cannot be "x"/);
});

test.each([
  ["{", "q.json is not JSON (line 1)"],
  ["name: n1\n", "q.json is not JSON (line 1): invalid symbol"],
  ['{"name": "data_dir",\n"data_dir": "x"}', 'key "data_dir" (line 2): did you mean data-dir?'],
  [{ "data-dir": ["a", "b"] }, '"data-dir" in q.json must be text or a number'],
  [[], 'q.json must contain an object such as {"name": "n1"}'],
  [{ "data-dirr": "x" }, 'q.json has the unknown key "data-dirr" (line 1): did you mean data-dir?'],
  [{ dataDir: "x" }, 'q.json has the unknown key "dataDir" (line 1): did you mean data-dir?'],
  [{ name: true }, '"name" in q.json must be text or a number'],
])("the file %j is refused", (file, expected) => {
  expect(errorMessage({ file })).toContain(expected);
  expect(errorMessage({ file })).not.toContain("\n");
});

test.each([
  ["quota-bytes", "2GB", { quotaBytes: 2e9 }],
  ["quota-bytes", "2Gi", { quotaBytes: 2 ** 31 }],
  ["election-ms", "1s", { electionMs: 1_000 }],
  ["history-seconds", "1h30m", { historySeconds: 5_400 }],
  ["backup-every", "1h30m", { backupEvery: "1h30m" }],
  ["log-level", "INFO", { logLevel: "info" }],
  ["insecure", "TRUE", { insecure: true }],
  ["join", "127.0.0.1:4001,b,", { join: ["http://127.0.0.1:4001", "http://b:4001"] }],
  ["join-token", "quorate_x\n", { joinToken: "quorate_x" }],
  ["client-url", "a:80/n1/", { clientUrl: "http://a/n1" }],
  ["initial-cluster", "n1=http://a:1,", { initialCluster: new Map([["n1", "http://a:1"]]) }],
])("--%s takes %j as a flag, as a variable and in the file", (flag, text, expected) => {
  expect(resolve({ flags: { [flag]: text } })).toMatchObject(expected);
  expect(resolve({ env: { [variableOf(flag)]: `${text}\r` } })).toMatchObject(expected);
  expect(resolve({ file: { [flag]: text } })).toMatchObject(expected);
});

test("a bare port listens on all addresses, and still requires TLS or --insecure", () => {
  const flags = { "client-listen": ":4001", "client-url": "a" };
  expect(errorMessage({ flags })).toContain("--client-listen 0.0.0.0 has no TLS");
  const { clientListen } = resolve({ flags: { ...flags, insecure: "1" } });
  expect(clientListen).toEqual([{ host: "0.0.0.0", port: 4001, isTls: false }]);
});

test("URLs without a scheme default to https on a node with TLS", () => {
  const flags = { "auto-tls": "true", join: "a:1,http://b:1" };
  expect(resolve({ flags }).join).toEqual(["https://a:1", "http://b:1"]);
});

test("the file takes booleans, lists and null", () => {
  const file = { insecure: true, "allow-host": ["a.example", "b.example"], join: [], name: null };
  const expected = { insecure: true, allowHost: ["a.example", "b.example"], join: [], name: "n1" };
  expect(resolve({ file })).toMatchObject(expected);
});

test("a carriage return is dropped from QUORATE_DATA_DIR, unless that directory exists", () => {
  const path = `${temporaryFolder()}/data`;
  const env = { QUORATE_DATA_DIR: `${path}\r` };
  expect(resolve({ env }).dataDir).toBe(path);
  mkdirSync(`${path}\r`);
  expect(resolve({ env }).dataDir).toBe(`${path}\r`);
});

test("allowed hosts and origins are normalized as browsers send them", () => {
  const flags = {
    "allow-host": "Q.Example.com, [FD00::1],10.0.0.5",
    "allow-origin": "https://APP.example:443/,*",
  };
  expect(resolve({ flags })).toMatchObject({
    allowHost: ["q.example.com", "[fd00::1]", "10.0.0.5"],
    allowOrigin: ["https://app.example", "*"],
  });
});

test("--lease-drift accepts off or a percentage", () => {
  const drifts = ["off", "1", "9", "10", "49", "50"].map((text) => {
    return resolve({ flags: { "lease-drift": text } }).leaseDrift;
  });
  expect(drifts).toEqual([null, 1, 9, 10, 49, 50]);
});

test("a configuration round-trips through its flags", () => {
  const config = resolve({
    flags: {
      "initial-cluster": THREE,
      "client-listen": "[::1]:4444,http://127.0.0.1:4445,http+unix:/run/q",
      "client-url": "https://a:1,http://b:2",
      "metrics-listen": "https://127.0.0.1:4446",
      "auto-tls": "true",
      "allow-host": "a.example,[fd00::1]",
      "allow-origin": "*,https://b.example",
      "auto-compaction": "periodic:8h",
      "strict-reconfig-check": "false",
    },
  });
  const words = formatAsFlags(config).split(" ");
  const pairs = words.flatMap((word, at) =>
    word.startsWith("--") ? [[word.slice(2), words[at + 1] ?? ""]] : [],
  );
  expect(resolve({ flags: Object.fromEntries(pairs) as Values })).toEqual(config);
});

test("the logged settings redact a secret key passed to --backup-recipient", () => {
  const config = resolve({ flags: { "backup-recipient": "age1abc,AGE-SECRET-KEY-1ABC" } });
  expect(formatAsFlags(config)).toContain("--backup-recipient age1abc,… ");
});

test("listen addresses without a scheme use TLS if there is a certificate", () => {
  const listen = "127.0.0.1:1,10.0.0.1:1,http://127.0.0.1:2";
  const flags = { "auto-tls": "true", "client-listen": listen, "metrics-listen": ":3" };
  expect(resolve({ flags })).toMatchObject({
    clientListen: [{ isTls: true }, { isTls: true }, { isTls: false }],
    clientUrls: ["https://10.0.0.1:1"],
    metricsListen: [{ host: "0.0.0.0", port: 3, isTls: false }],
  });
  const open = { ...flags, "client-listen": "127.0.0.1:1,http://10.0.0.1:2" };
  expect(errorMessage({ flags: open })).toContain("--client-listen 10.0.0.1 has no TLS");
});

test("a single URL or socket may have a comma in its path", () => {
  const flags = { "client-url": "http://a/b,c", "client-listen": "unix:/run/a,b" };
  const expected = { clientUrls: ["http://a/b,c"], clientListen: [{ path: "/run/a,b" }] };
  expect(resolve({ flags })).toMatchObject(expected);
});

test("--auto-compaction disables the default retention, but not an explicit one", () => {
  const flags = { "auto-compaction": "revision:1000" };
  const autoCompaction = { mode: "revision", keep: 1_000 };
  expect(resolve({ flags })).toMatchObject({ autoCompaction, historySeconds: 0 });
  expect(resolve({ flags: { ...flags, "history-seconds": "9" } }).historySeconds).toBe(9);
});

test("hasSnapshotLimits is true if a snapshot limit differs from its default", () => {
  expect(resolve({ flags: { "snapshot-entries": "10" } }).hasSnapshotLimits).toBe(true);
  expect(resolve({ env: { QUORATE_SNAPSHOT_BYTES: "2MiB" } }).hasSnapshotLimits).toBe(true);
});
