/** etcd's flags, variables and YAML file, as the configuration of a node. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { InputError } from "../../../../src/lib/input-error.ts";
import { etcdArguments } from "../../../../src/cli/arguments/etcd-arguments.ts";
import { etcdFlags } from "../../../../src/server/config/etcd/flags.ts";
import {
  ignoredVariableWarnings,
  parseArguments,
  withVariables,
} from "../../../../src/server/config/etcd/sources.ts";
import {
  readInput,
  translate,
  withEtcdFlags,
} from "../../../../src/server/config/etcd/translate.ts";
import { SAVED_AS } from "../../../support/text-encodings.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

type Env = Record<string, string>;

const flagsOf = (line: string) => parseArguments(line.split(" ").filter(Boolean)) ?? new Map();

function run(line: string, env: Env = {}) {
  return translate(withVariables(flagsOf(line), env), env);
}

async function fromFile(content: string | Buffer, line = "", env: Env = {}) {
  const path = join(temporaryFolder(), "etcd.yml");
  writeFileSync(path, content);
  return translate(await readInput(flagsOf(`--config-file=${path} ${line}`), env), env);
}

function usedDirectory(): string {
  const path = temporaryFolder();
  mkdirSync(join(path, "member/snap"), { recursive: true });
  writeFileSync(join(path, "member/snap/db"), "");
  return path;
}

const HTTPS = "--listen-client-urls=https://127.0.0.1:1 --advertise-client-urls=https://a:1";
const PEER_HTTPS = "--listen-peer-urls=https://127.0.0.1:2";
const TLS = `${HTTPS} --cert-file=c --key-file=k`;
const PEER_TLS = `${PEER_HTTPS} --peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=a`;
const file = (name: string) => join(process.cwd(), name);

test("the defaults are those of etcd, except that no foreign origin is allowed", () => {
  expect(run("")).toMatchObject({
    warnings: [],
    config: {
      convertsEtcdData: true,
      name: "default",
      dataDir: file("default.etcd"),
      clientListen: [{ host: "localhost", port: 2379, isTls: false }],
      peerListen: [{ host: "localhost", port: 2380, isTls: false }],
      clientUrls: ["http://localhost:2379"],
      peerUrls: ["http://localhost:2380"],
      heartbeatMs: 100,
      electionMs: 1_000,
      valueBytes: 1_572_864,
      historySeconds: 0,
      autoCompaction: null,
      watchProgressMs: 600_000,
      allowHost: ["*"],
      allowOrigin: [],
      insecure: true,
      logOutput: ["stderr"],
    },
  });
});

test.each([
  ["--name a", { name: "a" }],
  ["-name=a -name b --", { name: "b" }],
  ["--name=a/b", { etcdName: "a/b", name: expect.stringMatching(/^a-b-/) }],
  ["-strict-reconfig-check=F -v --name=a", { strictReconfigCheck: false, name: "a" }],
  ["--quota-backend-bytes=0x10000", { quotaBytes: 65_536, quotaCountsLikeEtcd: true }],
  [
    "--quota-backend-bytes=0 --cert-file=",
    { quotaBytes: null, quotaCountsLikeEtcd: false, certFile: null },
  ],
  ["--max-request-bytes=33554432", { valueBytes: 8 * 1024 * 1024 }],
  ["--heartbeat-interval=2 --election-timeout=10", { heartbeatMs: 10, electionMs: 50 }],
  ["--experimental-watch-progress-notify-interval=1m500000us", { watchProgressMs: 60_500 }],
  ["--auto-compaction-retention=8", { autoCompaction: { mode: "periodic", keep: 28_800_000 } }],
  ["--auto-compaction-retention=1h30m", { autoCompaction: { mode: "periodic", keep: 5_400_000 } }],
  [
    "--auto-compaction-mode=revision --auto-compaction-retention=1000",
    { autoCompaction: { mode: "revision", keep: 1_000 } },
  ],
  ["--log-level=fatal --log-outputs=default,x", { logLevel: "error", logOutput: ["stderr", "x"] }],
  [`${TLS} --trusted-ca-file=a`, { clientCertAuth: true, clientCertUsers: false }],
  [
    `${TLS} --trusted-ca-file=a --client-cert-auth`,
    { clientCertAuth: true, clientCertUsers: true },
  ],
  [`${TLS} --auto-tls`, { autoTls: false, certFile: file("c") }],
  [`${PEER_TLS} --peer-cert-allowed-cn=a,b`, { peerCertAllowedCn: ["a", "b"] }],
  ["--host-whitelist=a --cors=https://b", { allowHost: ["a"], allowOrigin: ["https://b"] }],
  ["--host-whitelist=a:2379,::1,[::2]:1,*.b", { allowHost: ["a", "[::1]", "[::2]"] }],
  ["--host-whitelist=*.b", { allowHost: [] }],
  ["--log-level=warning --log-outputs=file:///a%20b", { logLevel: "warn", logOutput: ["/a b"] }],
  ["--log-level=DPANIC --auth-token-ttl=999999999", { logLevel: "error" }],
  ["--auto-compaction-retention=.5h1.m", { autoCompaction: { keep: 1_860_000 } }],
  ["--auto-compaction-retention=+1", { autoCompaction: { keep: 3_600_000 } }],
  ["--max-txn-ops=64", { maxTxnOps: 64 }],
  ["--max-txn-ops=32768", { maxTxnOps: 10_000 }],
  ["--enable-grpc-gateway=false", { servesHttpApis: false }],
  ["--listen-peer-urls=HTTP://127.0.0.1:0", { peerListen: [{ port: 0 }] }],
  ["--listen-peer-urls=http://0.0.0.0:1,http://127.0.0.1:1", { peerListen: [{ port: 1 }] }],
  ["--initial-advertise-peer-urls=https://proxy:1", { peerUrl: "https://proxy:1" }],
  ["--auth-token-ttl=60 --self-signed-cert-validity=2", { authTokenTtl: 60, autoTlsDays: 730 }],
  ["--v2-deprecation=write-only", { dropsV2Keys: false }],
  ["--v2-deprecation=write-only-drop-data", { dropsV2Keys: true }],
  ["--v2-deprecation=write-only-skip-check", { dropsV2Keys: true }],
  ["--v2-deprecation=gone", { dropsV2Keys: true }],
  ["--proxy=off --enable-v2=false --bcrypt-cost=10 --enable-grpc-gateway", { name: "default" }],
  [
    `${TLS} --listen-client-urls=https://10.0.0.1:1,unix://s:0,http://127.0.0.1:1 ` +
      "--advertise-client-urls=https://b:1,https://a:1 --listen-metrics-urls=http://127.0.0.1:2",
    {
      clientListen: [{ isTls: false }, { isTls: true }, { path: "s:0", isTls: false }],
      clientUrls: ["https://a:1", "https://b:1"],
      metricsListen: [{ port: 2, isTls: false }],
    },
  ],
  [
    "--name=a --initial-cluster=a=http://y:1,a=http://x:1,b=http://z:1",
    {
      peerUrls: ["http://x:1", "http://y:1"],
      initialCluster: new Map([
        ["a", "http://x:1"],
        ["b", "http://z:1"],
      ]),
    },
  ],
  [
    "--name=b --initial-cluster==http://y:1,a=http://x:1 --initial-cluster-state=existing " +
      "--initial-advertise-peer-urls=http://y:1",
    {
      initialCluster: new Map([
        ["a", "http://x:1"],
        ["b", "http://y:1"],
      ]),
    },
  ],
])("the etcd flags %s are translated to Quorate settings", (line, expected) => {
  expect(run(line).config).toMatchObject(expected);
});

test.each([
  ["--client-connections=9", "-client-connections: use QUORATE_CLIENT_CONNECTIONS"],
  ["--quota-bytes=9", "-quota-bytes: use --quota-backend-bytes"],
  ["--client-cert-auht", "not defined: -client-cert-auht: did you mean --client-cert-auth?"],
  ["--client-cert-auth true", "write a boolean as --flag=true"],
  ["--name", "flag needs an argument: -name"],
  ["grpc-proxy start", "etcd grpc-proxy is not included"],
  ["--snapshot-count=many", '--snapshot-count cannot be "many": use a whole number'],
  ["--backend-batch-interval=5", "use a duration"],
  ["--listen-client-urls=http://127.0.0.1:1", "--advertise-client-urls is required"],
  ["--listen-peer-urls=http://127.0.0.1", "use URLs with a port"],
  ["--listen-peer-urls=https://127.0.0.1:1", "--listen-peer-urls has an https address"],
  ["--listen-peer-urls=http://localhost:2379", "--listen-client-urls and --listen-peer-urls both"],
  ["--election-timeout=400", "use at least 5 times --heartbeat-interval"],
  ["--initial-cluster=a=http://x:1", "lists a, but not this node"],
  [
    "--name=köln --initial-cluster=東京=http://x:1",
    "lists 東京, but not this node: add köln=<url>",
  ],
  [
    "--name=köln --initial-cluster=köln=http://x:1 --initial-advertise-peer-urls=http://x:2",
    "has köln=http://x:1",
  ],
  ["--initial-cluster-state=existing", "needs the members in --initial-cluster"],
  [
    "--initial-cluster=default=http://x:1 --initial-advertise-peer-urls=http://x:2",
    "make them equal",
  ],
  ["--auto-compaction-retention=-1", "--auto-compaction-retention cannot be"],
  ["--cipher-suites=AES", "--cipher-suites cannot be"],
  ["--tls-min-version=TLS1.3 --tls-max-version=TLS1.2", "is higher than"],
  ["--discovery-srv=example.com", "Discovery is not supported"],
  ["--enable-v2", "The v2 API is not supported"],
  // A security restriction that cannot be enforced fails startup.
  [`${TLS} --client-cert-auth`, "needs --trusted-ca-file"],
  [`${PEER_HTTPS} --peer-auto-tls --peer-client-cert-auth`, "needs --peer-cert-file"],
  [`${PEER_HTTPS} --peer-auto-tls --peer-cert-allowed-cn=a`, "need --peer-cert-file"],
  [`${TLS} --client-cert-allowed-hostname=a`, "need --client-cert-auth"],
  ["--bcrypt-cost=14", "--bcrypt-cost is refused"],
  ["--log-outputs=file://elsewhere/etcd.log", "use a path"],
  ["--auto-compaction-retention=1.2.3h", "--auto-compaction-retention cannot be"],
  ["--listen-peer-urls=http://127.0.0.1:1,https://127.0.0.1:1 --peer-auto-tls", "both use port 1"],
])("%s is refused", (line, expected) => {
  expect(() => run(line)).toThrow(InputError);
  expect(() => run(line)).toThrow(expected);
});

test.each([
  ["--cert-file=c --client-cert-auth", "no client URL uses TLS: --cert-file, --client-cert-auth"],
  ["--peer-key-file=k --peer-client-cert-auth=false", "does not use TLS: --peer-key-file"],
])("%s is ignored with a warning if no address uses TLS", (line, warning) => {
  expect(run(line)).toMatchObject({
    config: { certFile: null, clientCertAuth: false, peerKeyFile: null },
    warnings: [expect.stringMatching(`${warning}$`)],
  });
});

test("certificates stay in use if only a metrics address or another member uses TLS", () => {
  const { filename: pem } = import.meta;
  const peer = `--peer-cert-file=${pem} --peer-key-file=${pem} --peer-trusted-ca-file=${pem}`;
  const metrics = "--listen-metrics-urls=https://127.0.0.1:3 --cert-file=c --key-file=k";
  expect(run(`${peer} ${metrics} --trusted-ca-file=a`)).toMatchObject({
    config: { peerCertFile: pem, certFile: file("c"), clientCertAuth: true },
    warnings: [],
  });
});

test("a start that has left only the guard still counts as the first", () => {
  const path = temporaryFolder();
  mkdirSync(join(path, "member/snap/db"), { recursive: true });
  const start = () => run(`--data-dir=${path} --initial-cluster-state=existing`);
  expect(start).toThrow("needs the members in --initial-cluster");
});

test("enable-v2 in a variable or the file causes only a warning", async () => {
  for (const { warnings } of [
    run("", { ETCD_ENABLE_V2: "true" }),
    await fromFile("enable-v2: true"),
  ]) {
    expect(warnings).toEqual([expect.stringContaining("is ignored. The v2 API is not supported")]);
  }
});

test("a member with data ignores outdated bootstrap flags", () => {
  const outdated = "--initial-cluster=a=http://x:1 --discovery-srv=example.com";
  expect(run(`--data-dir=${usedDirectory()} ${outdated}`).config.initialCluster).toBeNull();
});

test("--force-new-cluster applies only to a directory with data", () => {
  const forces = (path: string) => run(`--force-new-cluster --data-dir=${path}`).config;
  expect(forces(usedDirectory()).forcesNewCluster).toBe(true);
  expect(forces(temporaryFolder()).forcesNewCluster).toBe(false);
});

test("random flags and values are accepted or raise InputError, and never crash", async () => {
  const values = [
    "",
    "0",
    "-1",
    "1",
    "true",
    "5s",
    "1e400",
    "9".repeat(400),
    "a=b",
    "*",
    ",",
    "\0",
  ];
  const urls = ["http://:1", "https://[::]:99999", "unix://", "a=http://x:1", "http://a:1,unix:b"];
  const flag = fc.tuple(fc.constantFrom(...etcdFlags.keys()), fc.constantFrom(...values, ...urls));
  let used = 0;
  const property = fc.property(fc.array(flag, { maxLength: 2 }), (flags) => {
    try {
      run(flags.map(([name, value]) => `--${name}=${value}`).join(" "));
      used += 1;
    } catch (error) {
      if (!(error instanceof InputError)) throw error;
    }
  });
  await fc.assert(property, { numRuns: 500, seed: 1 });
  expect(used).toBeGreaterThan(100);
});

describe("variables", () => {
  test("empty variables count as unset, and unknown ones are logged without their values", () => {
    const env = {
      ETCD_NAME: "a\r",
      ETCD_CERT_FILE: "",
      ETCD_ROOT_PASSWORD: "x",
      ETCD_VERSION: "3",
    };
    expect(run("", env)).toMatchObject({
      config: { name: "a", certFile: null },
      warnings: ["unrecognized environment variables are ignored: ETCD_ROOT_PASSWORD"],
    });
  });

  test("setting both a flag and its variable is an error", () => {
    expect(() => run("--name=a", { ETCD_NAME: "a" })).toThrow("unset ETCD_NAME, or remove --name");
  });

  test("the error for an invalid value names its variable", () => {
    expect(() => run("", { ETCD_CORS: "a b" })).toThrow(/^ETCD_CORS cannot be/);
  });

  test("a QUORATE_* variable turns off the handovers for slow links", () => {
    const { config } = run("", { QUORATE_SLOW_LINK_HANDOVER: "false" });
    expect(config.slowLinkHandover).toBe(false);
  });

  test("QUORATE_* variables apply only to settings that etcd's configuration leaves unset", () => {
    expect(run("", { QUORATE_BACKUP_TO: "/b", QUORATE_ELECTION_MS: "70" })).toMatchObject({
      config: { backupTo: "/b", electionMs: 1_000 },
      warnings: [expect.stringContaining("QUORATE_ELECTION_MS is ignored")],
    });
  });

  test("quorate serve warns that it ignores ETCD_* variables", () => {
    expect(ignoredVariableWarnings({ ETCD_SERVICE_HOST: "a", ETCD_NAME: "" })).toEqual([]);
    expect(ignoredVariableWarnings({ ETCD_CERT_FILE: "c" }).join()).toContain("ETCD_CERT_FILE");
  });
});

describe("the YAML configuration file", () => {
  const YAML = `# A comment
name: no
listen-client-urls: https://127.0.0.1:1
listen-peer-urls: https://127.0.0.1:2
wal-dir:
initial-cluster: ~
quota-backend-bytes: 8.589934592e+09
experimental-watch-progress-notify-interval: 5000000000
discovery-fallback: 'proxy'
socket-options: {reuse-port: true}
cipher-suites: [TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]
client-transport-security: &tls
  cert-file: c
  key-file: k
  trusted-ca-file: a
  client-cert-auth: yes
  allowed-cn:
    - x
peer-transport-security:
  <<: *tls
  allowed-cn: [y, z]
`;

  test.each(SAVED_AS)("is parsed when saved with %s", async (_, save) => {
    expect(await fromFile(save(YAML))).toMatchObject({
      warnings: [],
      config: {
        name: "no",
        quotaBytes: 2 ** 33,
        watchProgressMs: 5_000,
        cipherSuites: ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"],
        clientCertUsers: true,
        clientCertAllowedCn: ["x"],
        peerCertFile: file("c"),
        peerCertAllowedCn: ["y", "z"],
      },
    });
  });

  test("the file overrides all flags and variables", async () => {
    const { config, warnings } = await fromFile("max-wals: 5", "--name=a", { ETCD_NAME: "b" });
    expect(config.name).toBe("default");
    expect(warnings).toEqual([expect.stringMatching(/^ignored, .*: --name, ETCD_NAME$/)]);
  });

  test("keys that etcd ignores do not prevent startup", async () => {
    const { warnings } = await fromFile("version: 3\npeer-transport-security:\n  ca-file: a");
    expect(warnings).toEqual([expect.stringContaining('unknown key "ca-file", which is ignored')]);
  });

  test("a no-break space that leaves the YAML valid is named in a warning", async () => {
    const { warnings } = await fromFile("peer-transport-security:\n\u00a0\u00a0auto-tls: true");
    expect(warnings.join()).toContain("line 2 has a no-break space");
  });

  test("a security key outside its block is applied, with a warning", async () => {
    const { config, warnings } = await fromFile("auto-tls: true\nnmae: a");
    expect(config.autoTls).toBe(true);
    expect(warnings.join()).toMatch(/auto-tls .* belongs in .*"nmae".* did you mean name/);
  });

  test.each([
    ["name: a\nb: [", "is not valid YAML (line 2)"],
    ["name:\u00a0a", "line 1 has a no-break space"],
    ["# a\u00a0b\nname:\u00a0a\ndata-dir: b", "line 2 has a no-break space"],
    ["peer-transport-security:\n  auto-tls:\u00a0true", "line 2 has a no-break space"],
    ["name: *missing", "is not valid YAML"],
    ["ETCD_NAME=a", 'must have entries of the form "key: value"'],
    ["name: {a: b}", "must be a value or a list of values"],
    ["discovery-config:\n  endpoints: [a]", "Discovery is not supported"],
  ])("%j is refused", async (text, expected) => {
    await expect(fromFile(text)).rejects.toThrow(InputError);
    await expect(fromFile(text)).rejects.toThrow(expected);
  });
});

test.each([
  [["node", "/bin/quorate", "etcd", "-h"], "node", ["-h"]],
  [["node", "/bin/etcd", "-h"], "node", ["-h"]],
  [["/bin/quorate", "/bin/quorate", "-h"], "etcd", ["-h"]],
  [["node", "/etcd/quorate", "get", "etcd"], "node", null],
])("argv %j with argv0 %s yields the etcd arguments %j", (argv, argv0, expected) => {
  expect(etcdArguments({ argv, argv0 })).toEqual(expected);
});

test("the compatibility flag of late etcd 3.4 is accepted", () => {
  expect(run("--next-cluster-version-compatible")).toEqual(run(""));
});

test("advice names only flags and variables that work under quorate etcd", () => {
  expect(withEtcdFlags("start it with --join <a URL>, --join-token and --peer-listen")).toBe(
    "start it with --initial-cluster-state existing and all members in --initial-cluster, " +
      "QUORATE_JOIN_TOKEN and --listen-peer-urls",
  );
});
