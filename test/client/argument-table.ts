/** Valid arguments for every public method of the client, and their faulty variants. */

/** An argument or a field that may be undefined, or have one of the further values. */
class Optional {
  readonly value: unknown;
  readonly meansOmitted: readonly unknown[];

  constructor(value: unknown, meansOmitted: readonly unknown[]) {
    this.value = value;
    this.meansOmitted = meansOmitted;
  }
}

/** An argument for which the table has no faulty variants. */
class Fixed {
  readonly value: unknown;

  constructor(value: unknown) {
    this.value = value;
  }
}

/** A condition. It may be left out, but must not be undefined. */
class Condition extends Optional {
  constructor(value: unknown) {
    super(value, []);
  }
}

const optional = (value: unknown, ...others: unknown[]) =>
  new Optional(value, [undefined, ...others]);

const optionalFields = (fields: object) =>
  Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [
      name,
      value instanceof Condition ? value : optional(value),
    ]),
  );

const signal = new AbortController().signal;
const call = optionalFields({ timeoutMs: 60_000, signal });
const options = (fields: object = {}) => optional({ ...call, ...optionalFields(fields) });
const read = {
  consistency: "stale",
  maxStaleMs: 500,
  minRevision: 3,
  revision: 4,
  at: new Date(0),
};
const range = { ...read, prefix: "a/", since: 2 };
const conditions = { ifVersion: new Condition(1), ifRevision: new Condition(2) };
const lives = [{ ttlMs: 500 }, { keepTtl: true }, { lease: 7 }];
const lock = optional(optionalFields({ owner: "me", ttlMs: 5_000, waitMs: 100, signal }));
const member = { name: "n4", peerUrl: "http://n4:5001" };
const key = { key: "k", keyEncoding: optional("utf8") };
const value = { value: "v", encoding: optional("utf8") };
const previous = optional(true);
const ranges = [{ key: "k" }, { prefix: "a/" }, { start: "a", end: optional("b") }];

const comparisons = [
  { version: 1 },
  { modRevision: 2 },
  { createRevision: 3 },
  { lease: 4 },
  { exists: true },
  value,
].map((condition) => ({ ...key, op: optional("="), ...condition }));

const operations = [
  ...lives.map((life) => ({ put: { ...key, ...value, previous, ...optionalFields(life) } })),
  { get: { ...key, ...optionalFields({ limit: 1, keysOnly: true, countOnly: true }) } },
  { get: { prefix: "a/" } },
  { delete: { ...key, previous } },
  { deletePrefix: { prefix: "a/", previous } },
  { increment: { ...key, by: optional(2), initial: optional(3) } },
];

/** Each row has the path of a method, and its arguments. */
export const CALLS: readonly (readonly [string, ...unknown[]])[] = [
  ["client.get", "k", options(read)],
  ["client.getJson", "k", options(read)],
  ["client.getMany", ["k"], options(read)],
  ...lives.flatMap((life) => [
    ["client.put", "k", "v", options({ ...conditions, ...life, previous: true })] as const,
    ["client.putJson", "k", new Fixed({}), options({ ...conditions, ...life })] as const,
  ]),
  ...[{ ttlMs: 500 }, { lease: 7 }].flatMap((life) => [
    ["client.update", "k", () => "v", options(life)] as const,
    ["client.updateJson", "k", () => 1, options(life)] as const,
  ]),
  ["client.delete", "k", options(conditions)],
  ["client.deletePrefix", "a/", options()],
  ["client.deleteAll", options()],
  ["client.increment", "k", optional(2), options({ initial: 3 })],
  ["client.list", options({ ...range, reverse: true, keysOnly: true, limit: 5, delimiter: "/" })],
  ["client.list", optional({ cursor: optional("c", null) })],
  ["client.count", options(range)],
  ["client.count", options({ start: "a", end: "b" })],
  ["client.listAll", options({ ...range, reverse: true, keysOnly: true })],
  [
    "client.txn",
    optionalFields({ compare: new Condition(comparisons), success: operations }),
    options(),
  ],
  ["client.txn", optionalFields({ failure: operations.slice(0, 1) })],
  ["client.watch", { key: "k", ...optionalFields({ since: 2, previous: true, signal }) }],
  ["client.watch", { prefix: "a/", ...optionalFields({ initial: true, events: ["put"] }) }],
  ["client.follow", "k", optional({})],
  ["client.followPrefix", "a/", optional({})],
  ["client.election", "e", optional({})],
  ["election.observe", optional({})],
  ["client.lock", "l", lock],
  ["client.withLock", "l", lock, () => {}],
  ["client.locks", options()],
  ["client.backup", options()],
  ["client.compact", 3, options()],
  ["client.usage", options({ prefix: "a/", keyEncoding: "base64", depth: 2, limit: 5 })],
  ["client.top", optional("client"), options()],
  ["client.status", options()],
  ["client.statusOf", "the node's URL", options()],
  ["client.leases.grant", 5_000, options()],
  ["client.leases.list", options()],
  ["client.leases.find", 7, options()],
  ["client.cluster.status", options()],
  ["client.cluster.members", options()],
  ["client.cluster.leader", options()],
  ["client.cluster.transfer", optional("n2"), options()],
  ["client.cluster.add", { ...member, role: optional("learner") }, options()],
  ["client.cluster.remove", "n2", options()],
  ["client.cluster.promote", "n2", options()],
  ["client.cluster.demote", "n2", options()],
  [
    "client.cluster.change",
    optionalFields({ add: [member], move: [member], promote: ["a"], demote: ["b"], remove: ["c"] }),
    options(),
  ],
  ["client.users.status", options()],
  ["client.users.enable", optional("secret"), options()],
  ["client.users.disable", options()],
  ["client.users.list", options()],
  ["client.users.get", "ann", options()],
  ["client.users.put", "ann", optionalFields({ password: "secret", roles: ["app"] }), options()],
  ["client.users.delete", "ann", options()],
  ["client.users.grantRole", "ann", "app", options()],
  ["client.users.revokeRole", "ann", "app", options()],
  ["client.users.roles", options()],
  ["client.users.getRole", "app", options()],
  ["client.users.deleteRole", "app", options()],
  [
    "client.users.putRole",
    {
      name: "app",
      permissions: optional(ranges.map((keys) => ({ right: "read", ...keys }))),
      operator: optional(true),
    },
    options(),
  ],
  ...ranges.flatMap((keys) => [
    ["client.users.grantPermission", "app", { right: "read", ...keys }, options()] as const,
    ["client.users.revokePermission", "app", keys, options()] as const,
  ]),
  ["client.users.tokens", options()],
  [
    "client.users.createToken",
    optional(optionalFields({ user: "ann", purpose: "ci", ttlMs: 5_000 })),
    options(),
  ],
  ["client.users.revokeToken", "id", options()],
  ["client.quotas.list", options()],
  [
    "client.quotas.set",
    "a/",
    options({ maxBytes: 9, maxKeys: 9, eachChild: true, keyEncoding: "base64" }).value,
  ],
  ["client.quotas.delete", "a/", options({ eachChild: true, keyEncoding: "base64" })],
  ["lease.renew", options()],
  ["lease.revoke", options()],
  ["lease.get", options()],
  ["lease.keepAlive", signal],
  ["lock.release", options()],
  ["leadership.resign", options()],
  ["election.campaign", "me", optional(optionalFields({ ttlMs: 5_000, signal }))],
];

export const METHODS_WITHOUT_ARGUMENTS = [
  "client.close",
  "leadership.throwIfLost",
  "lock.throwIfLost",
];

export const CLIENT_OPTIONS = {
  endpoints: ["http://127.0.0.1:1"],
  ...optionalFields({ timeoutMs: 5_000, maxConnections: 8 }),
  user: new Fixed("ann"),
  password: optional("secret", null),
  token: optional("token", null),
};

const WRONG = [null, undefined, 42, "42", true, 1n, {}, [], () => {}, Promise.resolve({})];

/** Null and each built-in class count as a type of their own. */
const typeOf = (given: unknown) => Object.prototype.toString.call(given);

const hasParts = (given: unknown) => Array.isArray(given) || typeOf(given) === "[object Object]";

/** Removes the markers of the table. */
export function validOf(row: unknown) {
  if (row instanceof Fixed) return row.value;
  if (row instanceof Optional) return validOf(row.value);
  if (!hasParts(row)) return row;
  if (Array.isArray(row)) return row.map(validOf);
  return Object.fromEntries(Object.entries(row).map(([name, part]) => [name, validOf(part)]));
}

/** These fields also take a string. */
const TAKES_STRING = /\.(at|lease)$|^client\.leases\.find\.0$/;

export interface Variant {
  readonly path: string;
  readonly wrong: unknown;
  /** Whether the manual says that this value is the same as omitting the argument. */
  readonly meansOmitted: boolean;
  /** The valid value, with `wrong` at `path`. */
  readonly whole: unknown;
}

/** Replaces a value, and in turn each of its parts, by null, undefined and every other type. */
export function* variantsOf(row: unknown, path: string): Generator<Variant> {
  if (row instanceof Fixed) return;
  for (const wrong of WRONG) {
    if (typeOf(wrong) === typeOf(validOf(row))) continue;
    if (typeof wrong === "string" && TAKES_STRING.test(path)) continue;
    const meansOmitted = row instanceof Optional && row.meansOmitted.includes(wrong);
    yield { path, wrong, meansOmitted, whole: wrong };
  }
  yield* variantsOfParts(row instanceof Optional ? row.value : row, path);
}

export function* variantsOfParts(row: unknown, path: string): Generator<Variant> {
  if (row instanceof Fixed || !hasParts(row)) return;
  for (const [name, part] of Object.entries(row)) {
    for (const variant of variantsOf(part, `${path}.${name}`)) {
      yield { ...variant, whole: Object.assign(validOf(row), { [name]: variant.whole }) };
    }
  }
}

/** Adds an unknown field to each object in turn, and a misspelled copy of each of its fields. */
export function* unknownFieldsOf(
  valid: unknown,
  path: string,
): Generator<Omit<Variant, "meansOmitted">> {
  if (!hasParts(valid)) return;
  const parts = Object.entries(valid);
  if (!Array.isArray(valid)) {
    for (const [name, part] of [["other", 1], ...parts]) {
      for (const wrong of [part, undefined]) {
        yield { path: `${path}.${name}x`, wrong, whole: { ...valid, [`${name}x`]: wrong } };
      }
    }
  }
  for (const [name, part] of parts) {
    for (const variant of unknownFieldsOf(part, `${path}.${name}`)) {
      yield { ...variant, whole: Object.assign(validOf(valid), { [name]: variant.whole }) };
    }
  }
}
