// The import rules. The parser is swc, as dependency-cruiser cannot use TypeScript 7; it also sees
// type-only imports.
import about from "./package.json" with { type: "json" };

/** The groups of `src`, from top to bottom. Each imports only groups below it. */
const groups = [
  "testing",
  "cli",
  "server",
  "backup",
  "http",
  "etcd",
  "service",
  "net",
  "core",
  "client",
  "lib",
];

const core = ["lib", "core/raft", "core/kv", "core/storage", "core/driver"];
const raft = ["lib", "core/kv", "core/raft", "core/driver", "net/peer", "net/request"];
/** The parts of the service that concern the cluster. They know nothing of clients' operations. */
const cluster = [
  "service/consistency",
  "service/lag",
  "service/leader",
  "service/members",
  "service/peers",
  "service/reports",
  "service/space",
  "service/statistics",
  "service/upkeep",
];
const restoring = ["backup/targets", "backup/layout", "backup/reading"];
/** The wiring of a node may import everything except the command line. */
const wiring = [
  ...core,
  "net/listener",
  "net/peer",
  "net/request",
  ...cluster,
  "service",
  "http",
  "net/grpc",
  "etcd",
  "server/process",
  "server/config",
  "server/tls",
  ...restoring,
  "backup/writing",
  "server/bootstrap",
  "server/offline",
];

/**
 * Folder → the other folders it may import. A folder includes its subfolders, except those that
 * have a line of their own. Raft replicates bytes, so it and kv are independent.
 */
const allowed = {
  lib: [],
  "core/raft": ["lib"],
  "core/kv": ["lib"],
  "core/storage": ["lib", "core/raft"],
  "net/peer": ["lib", "net/listener", "core/raft", "net/request"],
  "core/driver": ["lib", "core/raft", "core/storage", "core/kv"],
  "core/watch": ["lib", "core/kv"],
  "net/request": ["lib", "core/kv"],
  "net/http2": ["lib"],
  "net/listener": ["lib", "client", "net/http2"],
  "service/leader": [...raft, "service/lag", "service/statistics"],
  "service/lag": [...raft, "service/leader"],
  "service/members": [...raft, "service/leader"],
  "service/peers": raft,
  "service/consistency": [...raft, "service/leader", "service/reports"],
  "service/space": [...raft, "service/reports"],
  "service/statistics": [...raft, "service/reports"],
  "service/upkeep": [...raft, "service/reports"],
  // A report describes all other parts.
  "service/reports": [...raft, ...cluster],
  service: [...raft, "core/watch", ...cluster],
  http: [
    "lib",
    "core/kv",
    "core/watch",
    "net/request",
    "net/listener",
    "service/leader",
    "service/members",
    "service/statistics",
    "service",
  ],
  "net/grpc": ["lib", "net/http2", "net/request", "net/listener"],
  etcd: [
    "lib",
    "core/kv",
    "core/raft",
    "core/watch",
    "net/request",
    "net/listener",
    "service/members",
    "service",
    "net/grpc",
    "etcd/files",
  ],
  "etcd/files": ["lib", "core/kv"],
  "server/process": ["lib", "core/driver", "core/storage"],
  "server/config": [
    "lib",
    "core/kv",
    "core/raft",
    "core/storage",
    "core/driver",
    "service/members",
    "service/reports",
    "service",
    "client",
    "etcd",
    "server/process",
  ],
  "server/tls": ["lib", "core/raft", "net/listener", "client", "server/process", "server/config"],
  "backup/targets": ["lib", "client"],
  "backup/layout": [...core, "backup/targets"],
  // A node writes without a secret key, and a restore reads without a node. Neither needs the other.
  "backup/writing": [...core, "net/request", "service", "backup/targets", "backup/layout"],
  "backup/reading": [...core, "service", "etcd/files", "backup/targets", "backup/layout"],
  "server/bootstrap": [
    ...core,
    "net/listener",
    "net/peer",
    "net/request",
    "service/members",
    "client",
    "etcd",
    "etcd/files",
    "server/process",
    "server/config",
    "server/tls",
    ...restoring,
  ],
  "server/offline": [
    ...core,
    "service/upkeep",
    "etcd/files",
    "server/config",
    ...restoring,
    "server/bootstrap",
  ],
  server: [...wiring, "server/bootstrap/stages"],
  "server/bootstrap/stages": [...wiring, "server"],
  cli: [
    ...core,
    // `history --from` converts a backup's changes as a watch would.
    "core/watch",
    "http",
    "client",
    "service/members",
    "service/space",
    "etcd",
    "etcd/files",
    "server/process",
    "server/config",
    "server/tls",
    ...restoring,
    "server/bootstrap",
    "server/offline",
    "server",
  ],
  // The client is also published as a package of its own.
  client: [],
  // It runs the program as a child process, and is bundled without it.
  testing: [],
  "http/console": [],
};

/** Matches the files of a folder of `allowed`. */
function filesOf(folder) {
  const nested = Object.keys(allowed).filter((other) => other.startsWith(`${folder}/`));
  return `^src/${nested.map((other) => `(?!${other}/)`).join("")}${folder}/`;
}

const folderRules = Object.entries(allowed).map(([from, to]) => ({
  name: `${from}-imports-only-${to.join("-") || "itself"}`,
  severity: "error",
  from: { path: filesOf(from) },
  to: { path: "^src/", pathNot: [from, ...to].map(filesOf) },
}));

const order = groups.map((group, position) => ({
  name: `${group}-imports-only-lower-groups`,
  severity: "error",
  from: { path: `^src/${group}/` },
  to: { path: "^src/", pathNot: `^src/(${groups.slice(position).join("|")})/` },
}));

/** The only files that may import Node's own modules or packages. */
const platformFiles = [
  "^src/(main|bin)\\.ts$",
  "^src/(cli|server|backup|etcd|client|testing)/",
  "^src/http/(?!console/)",
  "^src/net/(grpc|listener|peer)/",
  "\\.nodejs\\.ts$",
];
/** Deterministic packages, and the only part of the core that may import each. */
const purePackages = [
  { importer: "^src/core/kv/", name: "sorted-btree" },
  { importer: "^src/lib/crc32c\\.ts$", name: "crc-32" },
  { importer: "^src/lib/parse\\.ts$", name: "fastest-levenshtein" },
  { importer: "^src/(lib/json-problem\\.ts$|cli/dumps/|http/values/)", name: "jsonc-parser" },
  { importer: "^src/(lib/yaml|http/values/yaml-problem)\\.ts$", name: "yaml" },
];
const pureNames = purePackages.map(({ name }) => name).join("|");
const anyPackage = "(^|/)node_modules/";

export default {
  forbidden: [
    ...order,
    ...folderRules,
    {
      name: "every-folder-has-import-rules",
      comment: "A new folder under src needs a line in `allowed`.",
      severity: "error",
      from: { path: "^src/[^/]+/", pathNot: Object.keys(allowed).map(filesOf) },
      to: {},
    },
    {
      name: "only-request-reserves-memory",
      comment: "Other folders use the scope of their request, which releases what it holds.",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/net/request/" },
      to: { path: "^src/net/request/memory\\.ts$" },
    },
    {
      name: "no-protocol-stops-the-process",
      comment:
        "Only the replicated core and the disk may. test/conventions.test.ts bans process.exit.",
      severity: "error",
      from: { path: "^src/(etcd|http|net)/" },
      to: { path: "^src/(server/process/|lib/guard\\.ts$)|^(node:)?process$" },
    },
    {
      name: "no-cycles",
      comment: "Type-only imports count too.",
      severity: "error",
      from: {},
      to: { circular: true },
    },
    {
      name: "no-orphans",
      severity: "error",
      from: { orphan: true, path: "^src/", pathNot: "^src/main\\.ts$" },
      to: {},
    },
    {
      name: "src-never-imports-test",
      severity: "error",
      from: { path: "^src/" },
      to: { path: "^(test|bench|dev)/" },
    },
    {
      name: "no-node-modules-in-portable-code",
      comment: "Import the modules of Node.js in a *.nodejs.ts adapter.",
      severity: "error",
      from: { path: "^src/", pathNot: platformFiles },
      to: { dependencyTypes: ["core"] },
    },
    {
      name: "no-packages-in-portable-code",
      severity: "error",
      from: { path: "^src/", pathNot: platformFiles },
      to: { path: anyPackage, pathNot: `${anyPackage}(${pureNames})/` },
    },
    ...purePackages.map(({ importer, name }) => ({
      name: `${name}-only-where-allowed`,
      severity: "error",
      from: { path: "^src/", pathNot: importer },
      to: { path: `${anyPackage}${name}/` },
    })),
    {
      name: "msgpackr-only-between-peers",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/net/peer/" },
      to: { path: `${anyPackage}msgpackr/` },
    },
    {
      name: "only-built-in-packages-in-src",
      comment: "List the package under `builtIn` in package.json, so that its license is shipped.",
      severity: "error",
      // The bundle replaces this file, so its imports are not shipped.
      from: { path: "^src/", pathNot: "^src/http/asset-files\\.ts$" },
      to: { path: anyPackage, pathNot: `${anyPackage}(${about.builtIn.join("|")})/` },
    },
    {
      name: "every-import-resolves",
      comment: "The other rules cannot check an unresolved import.",
      severity: "error",
      from: {},
      to: { couldNotResolve: true },
    },
  ],
  options: {
    parser: "swc",
    doNotFollow: { path: "node_modules" },
    enhancedResolveOptions: {
      exportsFields: ["exports"],
      conditionNames: ["import", "node", "default", "types"],
    },
  },
};
