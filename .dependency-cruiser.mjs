// Who may import whom. The parser is swc, as dependency-cruiser cannot use TypeScript 7; it also sees
// the imports that vanish with the types.
import about from "./package.json" with { type: "json" };

const core = ["lib", "raft", "kv", "storage", "node"];

/** Folder → the other folders it may import. Raft and kv never meet: Raft replicates bytes. */
const allowed = {
  lib: [],
  raft: ["lib"],
  kv: ["lib"],
  storage: ["lib", "raft"],
  transport: ["lib", "net", "raft", "request"],
  node: ["lib", "raft", "storage", "kv"],
  watch: ["lib", "kv"],
  request: ["lib", "kv"],
  http2: ["lib"],
  net: ["lib", "client", "http2"],
  cluster: ["lib", "kv", "raft", "node", "transport", "request"],
  service: ["lib", "kv", "raft", "node", "transport", "watch", "request", "cluster"],
  http: ["lib", "kv", "watch", "request", "net", "cluster", "service"],
  grpc: ["lib", "http2", "request", "net"],
  etcd: ["lib", "kv", "raft", "watch", "request", "net", "cluster", "service", "grpc", "etcd-data"],
  "etcd-data": ["lib", "kv"],
  process: ["lib", "node", "storage"],
  config: [
    "lib",
    "kv",
    "raft",
    "storage",
    "node",
    "cluster",
    "service",
    "client",
    "etcd",
    "process",
  ],
  tls: ["lib", "raft", "net", "client", "process", "config"],
  metrics: ["lib", "net", "service", "http", "grpc", "etcd", "process"],
  backup: [...core, "request", "service", "etcd-data", "process", "config"],
  bootstrap: [
    ...core,
    "net",
    "transport",
    "request",
    "cluster",
    "client",
    "etcd",
    "etcd-data",
    "process",
    "config",
    "tls",
    "backup",
  ],
  // The wiring of a running node. It may import everything except the command line.
  server: [
    ...core,
    "net",
    "transport",
    "request",
    "cluster",
    "service",
    "http",
    "grpc",
    "etcd",
    "process",
    "config",
    "tls",
    "metrics",
    "backup",
    "bootstrap",
  ],
  cli: [
    ...core,
    "client",
    "cluster",
    "etcd",
    "etcd-data",
    "process",
    "config",
    "tls",
    "backup",
    "bootstrap",
    "server",
  ],
  // It is what other programs import, and must stand alone.
  client: [],
  ui: [],
};

const arrows = Object.entries(allowed).map(([from, to]) => ({
  name: `${from}-imports-only-${to.join("-") || "itself"}`,
  severity: "error",
  from: { path: `^src/${from}/` },
  to: { path: "^src/", pathNot: `^src/(${[from, ...to].join("|")})/` },
}));

/** The only files that may import Node's own modules or packages. */
const shells = [
  "^src/(main|bin)\\.ts$",
  "^src/(backup|bootstrap|cli|config|metrics|process|server|tls)/",
  "^src/(client|etcd|etcd-data|grpc|http|net|transport)/",
  "/node-[^/]+\\.ts$",
];
/** Pure packages, each let into one place of the core. */
const purePackages = [
  { home: "^src/kv/", name: "sorted-btree" },
  { home: "^src/lib/crc32c\\.ts$", name: "crc-32" },
];
const pureNames = purePackages.map(({ name }) => name).join("|");
const anyPackage = "(^|/)node_modules/";

export default {
  forbidden: [
    ...arrows,
    {
      name: "every-folder-has-arrows",
      comment: "A new folder under src needs a line in `allowed`.",
      severity: "error",
      from: { path: "^src/[^/]+/", pathNot: `^src/(${Object.keys(allowed).join("|")})/` },
      to: {},
    },
    {
      name: "only-request-reserves-memory",
      comment: "Other folders use the scope of their request, which releases what it holds.",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/request/" },
      to: { path: "^src/request/memory\\.ts$" },
    },
    {
      name: "no-protocol-stops-the-process",
      comment:
        "Only the replicated core and the disk may. test/conventions.test.ts bans process.exit.",
      severity: "error",
      from: { path: "^src/(etcd|grpc|http|http2|net|request|transport)/" },
      to: { path: "^src/(process/|lib/guard\\.ts$)|^(node:)?process$" },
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
      name: "only-shells-touch-the-platform",
      comment: "Node's own modules belong in shells and node-* adapters.",
      severity: "error",
      from: { path: "^src/", pathNot: shells },
      to: { dependencyTypes: ["core"] },
    },
    {
      name: "only-shells-use-packages",
      severity: "error",
      from: { path: "^src/", pathNot: shells },
      to: { path: anyPackage, pathNot: `${anyPackage}(${pureNames})/` },
    },
    ...purePackages.map(({ home, name }) => ({
      name: `${name}-only-at-home`,
      severity: "error",
      from: { path: "^src/", pathNot: home },
      to: { path: `${anyPackage}${name}/` },
    })),
    {
      name: "msgpackr-only-in-transport",
      severity: "error",
      from: { path: "^src/", pathNot: "^src/transport/" },
      to: { path: `${anyPackage}msgpackr/` },
    },
    {
      name: "only-built-in-packages-in-src",
      comment: "List the package under `builtIn` in package.json, so that its license is shipped.",
      severity: "error",
      from: { path: "^src/" },
      to: { path: anyPackage, pathNot: `${anyPackage}(${about.builtIn.join("|")})/` },
    },
    {
      name: "every-import-resolves",
      comment: "An import that leads nowhere would slip past every other rule.",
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
