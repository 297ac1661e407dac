/** Routes for `quorate import etcd`, which copies another cluster's data. For root only. */
import { z } from "zod";
import { BCRYPT_COST_MAX, bcryptCostOf, NO_LOGIN_HASH } from "../../core/kv/auth/password-hash.ts";
import { PERMISSION_TYPES } from "../../core/kv/auth/users.ts";
import { IMPORT_PARTS_MAX, type ImportedChange } from "../../core/kv/commands/import.ts";
import { type Key, keyFromBytes } from "../../core/kv/mvcc/key.ts";
import type { KeyRange } from "../../core/kv/mvcc/query.ts";
import { FIXED_RULES } from "../../core/kv/rules.ts";
import { importUsers } from "../../service/auth/import-users.ts";
import {
  component,
  json,
  READ_ERRORS,
  COMMON_REQUEST_HEADERS,
  WRITE_ERRORS,
} from "../openapi/common.ts";
import { leaseId } from "../params.ts";
import { jsonResponse, replayHeaders } from "../responses.ts";
import { route } from "../route.ts";
import { parseValue } from "../body.ts";

const base64 = z.string().describe("bytes in base64");
const number = z.int().nonnegative();
const range = {
  key: base64,
  end: base64.nullable().optional().describe("the end of a range, in base64; null: unbounded"),
};
const parts = <Part extends z.ZodType>(part: Part) =>
  z.array(part).max(IMPORT_PARTS_MAX).default([]);

const change = z.union([
  z.strictObject({
    key: base64,
    value: base64,
    version: number,
    create_revision: number,
    lease: leaseId.optional(),
  }),
  z.strictObject({ delete: z.strictObject(range) }),
]);

const changesBody = component("ImportRequest", "Leases and changes of another cluster.", {
  leases: parts(z.strictObject({ id: leaseId, ttl_ms: number, left_ms: number })).describe(
    "each is granted unless it exists, and expires after left_ms",
  ),
  revisions: parts(z.strictObject({ revision: number, changes: parts(change) })).describe(
    "in order; one without changes only raises the cluster's revision",
  ),
});

const passwordHash = z
  .string()
  .refine(
    (hash) => hash === NO_LOGIN_HASH || (bcryptCostOf(hash) ?? Number.NaN) <= BCRYPT_COST_MAX,
    {
      error: `a bcrypt hash with a cost of at most ${BCRYPT_COST_MAX}`,
    },
  )
  .nullable()
  .describe(
    `a bcrypt hash; "${NO_LOGIN_HASH}": no password matches; null: the user has no password`,
  );

const usersBody = component("ImportUsersRequest", "A role or a user of etcd.", {
  role: z
    .strictObject({
      name: base64,
      permissions: parts(z.strictObject({ right: z.enum(PERMISSION_TYPES), ...range })),
    })
    .optional(),
  user: z
    .strictObject({ name: base64, password_hash: passwordHash, roles: parts(base64) })
    .optional(),
  replace: z.boolean().default(false).describe("whether to replace one of the same name"),
});

export const importRoutes = [
  route({
    id: "importChanges",
    methods: ["post"],
    path: "/v1/admin/import",
    summary: "Import changes from another cluster",
    description:
      "Keys keep their version and creation revision. A revision keeps its number if this " +
      "cluster has not reached it yet, and gets the next one otherwise. For root only.",
    body: changesBody,
    successes: {
      200: json(component("Imported", "The changes were applied.", { revision: z.int() })),
    },
    errors: [...WRITE_ERRORS, "INVALID_VALUE", "LEASE_NOT_FOUND", "LEASE_EXISTS", "NO_SPACE"],
    example: { url: "/v1/admin/import", body: { revisions: [{ revision: 1 }] } },
    async handle({ service, call, body }) {
      const leases = body.leases.map(({ id, ttl_ms, left_ms }) => ({
        id,
        ttlMs: ttl_ms,
        leftMs: left_ms,
      }));
      const revisions = body.revisions.map(({ revision, changes }) => {
        return { revision, changes: changes.map(changeFrom) };
      });
      const done = await service.write({ type: "import", leases, revisions }, call);
      return jsonResponse({ revision: done.revision }, replayHeaders(done));
    },
  }),
  route({
    id: "importLock",
    methods: ["post"],
    path: "/v1/admin/import/lock",
    summary: "Refuse other writes during an import",
    description:
      `The lock ends ${FIXED_RULES.importLockMs / 1_000} seconds after its last renewal. ` +
      "For root only.",
    headers: COMMON_REQUEST_HEADERS,
    body: component("ImportLockRequest", "The wanted state of the lock.", {
      locked: z.boolean().describe("true takes or renews the lock, and false releases it"),
    }),
    successes: {
      200: json(component("ImportLock", "The state of the lock.", { locked: z.boolean() })),
    },
    errors: [...READ_ERRORS, ...WRITE_ERRORS, "INVALID_VALUE"],
    example: { url: "/v1/admin/import/lock", body: { locked: false } },
    async handle({ service, call, body }) {
      await service.alarms.setImportLock(body.locked, call);
      return jsonResponse({ locked: body.locked });
    },
  }),
  route({
    id: "importUsers",
    methods: ["post"],
    path: "/v1/admin/import/users",
    summary: "Import an etcd role, or a user with its password hash",
    description: "For root only.",
    headers: COMMON_REQUEST_HEADERS,
    body: usersBody,
    successes: {
      200: json(
        component("ImportedUsers", "It was imported, or already exists.", { changed: z.boolean() }),
      ),
    },
    errors: [
      ...READ_ERRORS,
      ...WRITE_ERRORS,
      "INVALID_VALUE",
      "NO_SPACE",
      ...(["ROLE_NOT_FOUND", "ROOT_PROTECTED", "TOO_MANY_USERS"] as const),
    ],
    example: { url: "/v1/admin/import/users", body: { role: { name: "aW1wb3J0ZWQ=" } } },
    async handle({ service, call, body: { role, user, replace } }) {
      const given = {
        role: role && {
          name: bytesIn(role.name),
          permissions: role.permissions.map((each) => ({ right: each.right, ...rangeFrom(each) })),
        },
        user: user && {
          name: bytesIn(user.name),
          passwordHash: user.password_hash,
          roles: user.roles.map(bytesIn),
        },
        replaces: replace,
      };
      return jsonResponse({ changed: await importUsers(service, given, call) });
    },
  }),
];

function bytesIn(text: string): Key {
  return keyFromBytes(parseValue(text, "base64"));
}

function rangeFrom({ key, end }: { key: string; end?: string | null | undefined }): KeyRange {
  return {
    key: bytesIn(key),
    ...(end !== undefined && { end: end === null ? null : bytesIn(end) }),
  };
}

function changeFrom(given: z.output<typeof change>): ImportedChange {
  if ("delete" in given) return { type: "delete", range: rangeFrom(given.delete) };
  const { key, value, version, create_revision: createRevision, lease = 0 } = given;
  return {
    type: "put",
    key: bytesIn(key),
    value: parseValue(value, "base64"),
    version,
    createRevision,
    lease,
  };
}
