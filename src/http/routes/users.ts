/** Routes for users, roles and API tokens (see docs/SECURITY.md). */
import type { FastifyRequest } from "fastify";
import { z } from "zod";
import { byteStringToText, textToByteString } from "../../lib/buffer.nodejs.ts";
import { type Permission, type Role, type User } from "../../core/kv/auth/users.ts";
import { prefixEnd } from "../../core/kv/mvcc/key.ts";
import { type KeyRange, prefixRange } from "../../core/kv/mvcc/query.ts";
import { parseCredentials } from "../../service/auth/credentials.ts";
import type { TokenView } from "../../service/auth/users.ts";
import { type Call, userOf } from "../../net/request/call.ts";
import { ServiceError } from "../../net/request/errors.ts";
import { parseKey, parsePrefix } from "../body.ts";
import { commonParams, flag, ttl } from "../params.ts";
import {
  COMMON_ERRORS,
  component,
  json,
  NOT_SERVING_ERRORS,
  READ_ERRORS,
  COMMON_REQUEST_HEADERS,
  WRITE_ERRORS,
} from "../openapi/common.ts";
import { invalidParam } from "../errors.ts";
import { keyFromPath } from "../url.ts";
import { jsonResponse, listResponse } from "../responses.ts";
import { route } from "../route.ts";
import { serializeKeys } from "./serializers.ts";
import * as shapes from "../openapi/user-responses.ts";
import { LazyArray } from "../incremental-json.ts";

const USERS = "/v1/users";
const ROLES = "/v1/roles";
const TOKENS = "/v1/tokens";
const AUTH = "/v1/auth";
const TOKEN_DAYS = 90;

const putParams = { ...commonParams, create_only: flag() };

const deletedResponse = json(component("Nothing", "It was deleted.", {}));

export const userRoutes = [
  route({
    id: "getAuth",
    path: AUTH,
    summary: "Get the current user",
    successes: { 200: json(shapes.auth) },
    errors: [...COMMON_ERRORS, ...NOT_SERVING_ERRORS],
    async handle({ service, call }) {
      return jsonResponse({ enabled: service.users.status.isEnabled, user: callerName(call) });
    },
  }),
  route({
    id: "setAuth",
    methods: ["put"],
    path: AUTH,
    summary: "Enable or disable authentication",
    description: "With a password, the user root is created in the same step.",
    headers: COMMON_REQUEST_HEADERS,
    body: component("AuthPut", "Whether authentication is required.", {
      enabled: z.boolean(),
      password: z
        .string()
        .min(1)
        .optional()
        .describe("a new password for root; required if that user does not exist"),
    }),
    successes: { 200: json(shapes.auth) },
    errors: [...WRITE_ERRORS, "ROOT_NOT_FOUND", "ROOT_WITHOUT_ROLE"],
    example: { url: AUTH, body: { enabled: false } },
    async handle({ service, call, body: { enabled, password } }) {
      if (enabled) await service.users.enable(password ?? null, call);
      else await service.users.change({ type: "disable" }, call);
      return jsonResponse({ enabled, user: callerName(call) });
    },
  }),
  route({
    id: "listUsers",
    path: USERS,
    summary: "List users",
    successes: { 200: json(shapes.users) },
    errors: READ_ERRORS,
    async handle({ service, call }) {
      const found = await service.users.list(call, ({ users }) => users);
      return listResponse({ users: new LazyArray(found, serializeUser) });
    },
  }),
  route({
    id: "getUser",
    path: `${USERS}/{name}`,
    summary: "Get a user",
    successes: { 200: json(shapes.user) },
    errors: [...READ_ERRORS, "USER_NOT_FOUND"],
    example: { url: `${USERS}/ann` },
    handle: async ({ service, call, path }) => {
      return listResponse(serializeUser(await service.users.user(nameIn(path, USERS), call)));
    },
  }),
  route({
    id: "putUser",
    methods: ["put"],
    path: `${USERS}/{name}`,
    summary: "Create a user, or change its password or roles",
    headers: COMMON_REQUEST_HEADERS,
    query: putParams,
    body: shapes.userPut,
    successes: { 200: json(shapes.user) },
    errors: [...WRITE_ERRORS, "USER_EXISTS", "ROLE_NOT_FOUND", "ROOT_PROTECTED", "TOO_MANY_USERS"],
    example: { url: `${USERS}/ann`, body: { password: "use a long password", roles: [] } },
    async handle({ service, call, path, query, body: { roles = null, password = null } }) {
      const name = nameIn(path, USERS);
      const changed = query.create_only
        ? await service.users.create(name, { roles, password }, call)
        : await service.users.put(name, { roles, password }, call);
      return listResponse(serializeUser(changed));
    },
  }),
  route({
    id: "patchUser",
    methods: ["patch"],
    path: `${USERS}/{name}`,
    summary: "Grant or revoke one role",
    headers: COMMON_REQUEST_HEADERS,
    body: shapes.userPatch,
    successes: { 200: json(shapes.user) },
    errors: [
      ...WRITE_ERRORS,
      "USER_NOT_FOUND",
      "ROLE_NOT_FOUND",
      "ROLE_NOT_GRANTED",
      "ROOT_PROTECTED",
      "TOO_MANY_USERS",
    ],
    example: { url: `${USERS}/ann`, body: { grant: "root" } },
    async handle({ service, call, path, body }) {
      const type = body.grant === undefined ? "revokeRole" : "grantRole";
      const names = {
        user: textToByteString(nameIn(path, USERS)),
        role: textToByteString(subjectOf(body)),
      };
      return listResponse(serializeUser(await service.users.changeUser({ type, ...names }, call)));
    },
  }),
  route({
    id: "deleteUser",
    methods: ["delete"],
    path: `${USERS}/{name}`,
    summary: "Delete a user and its tokens",
    headers: COMMON_REQUEST_HEADERS,
    successes: { 200: deletedResponse },
    errors: [...WRITE_ERRORS, "USER_NOT_FOUND", "ROOT_PROTECTED"],
    example: { url: `${USERS}/ann` },
    async handle({ service, call, path }) {
      const user = textToByteString(nameIn(path, USERS));
      await service.users.change({ type: "deleteUser", user }, call);
      return jsonResponse({});
    },
  }),
  route({
    id: "listRoles",
    path: ROLES,
    summary: "List roles",
    successes: { 200: json(shapes.roles) },
    errors: READ_ERRORS,
    async handle({ service, call }) {
      const found = await service.users.list(call, ({ roles }) => roles);
      return listResponse({ roles: new LazyArray(found, serializeRole) });
    },
  }),
  route({
    id: "getRole",
    path: `${ROLES}/{name}`,
    summary: "Get a role",
    successes: { 200: json(shapes.role) },
    errors: [...READ_ERRORS, "ROLE_NOT_FOUND"],
    example: { url: `${ROLES}/app` },
    handle: async ({ service, call, path }) => {
      return listResponse(serializeRole(await service.users.role(nameIn(path, ROLES), call)));
    },
  }),
  route({
    id: "putRole",
    methods: ["put"],
    path: `${ROLES}/{name}`,
    summary: "Create a role, or replace its permissions",
    headers: COMMON_REQUEST_HEADERS,
    query: putParams,
    body: shapes.rolePut,
    successes: { 200: json(shapes.role) },
    errors: [...WRITE_ERRORS, "ROLE_EXISTS", "KEY_TOO_LONG", "TOO_MANY_USERS"],
    example: {
      url: `${ROLES}/app`,
      body: { permissions: [{ prefix: "app/", right: "readwrite" }] },
    },
    async handle({ service, call, path, query, body }) {
      const permissions = body.permissions.map(permissionOf);
      const role = {
        name: textToByteString(nameIn(path, ROLES)),
        permissions,
        isOperator: body.operator,
      };
      const changed = query.create_only
        ? await service.users.createRole(role, call)
        : await service.users.putRole(role, call);
      return listResponse(serializeRole(changed));
    },
  }),
  route({
    id: "patchRole",
    methods: ["patch"],
    path: `${ROLES}/{name}`,
    summary: "Grant or revoke one permission",
    description: "A granted permission replaces an existing one for the same keys.",
    headers: COMMON_REQUEST_HEADERS,
    body: shapes.rolePatch,
    successes: { 200: json(shapes.role) },
    errors: [...WRITE_ERRORS, "ROLE_NOT_FOUND", "PERMISSION_NOT_GRANTED", "TOO_MANY_USERS"],
    example: { url: `${ROLES}/app`, body: { grant: { prefix: "shared/", right: "read" } } },
    async handle({ service, call, path, body }) {
      const [role, range] = [textToByteString(nameIn(path, ROLES)), rangeOf(subjectOf(body))];
      const change =
        body.grant === undefined
          ? ({ type: "revokePermission", role, range } as const)
          : ({ type: "grantPermission", role, permission: permissionOf(body.grant) } as const);
      return listResponse(serializeRole(await service.users.changeRole(change, call)));
    },
  }),
  route({
    id: "deleteRole",
    methods: ["delete"],
    path: `${ROLES}/{name}`,
    summary: "Delete a role and revoke it from its users",
    headers: COMMON_REQUEST_HEADERS,
    successes: { 200: deletedResponse },
    errors: [...WRITE_ERRORS, "ROLE_NOT_FOUND", "ROOT_PROTECTED"],
    example: { url: `${ROLES}/app` },
    async handle({ service, call, path }) {
      const role = textToByteString(nameIn(path, ROLES));
      await service.users.change({ type: "deleteRole", role }, call);
      return jsonResponse({});
    },
  }),
  route({
    id: "listTokens",
    path: TOKENS,
    summary: "List your tokens, or all tokens as root",
    successes: { 200: json(shapes.tokens) },
    errors: READ_ERRORS,
    async handle({ service, call }) {
      return listResponse({
        tokens: new LazyArray(await service.users.tokens(call), serializeToken),
      });
    },
  }),
  route({
    id: "createToken",
    methods: ["post"],
    path: TOKENS,
    summary: "Create an API token",
    headers: COMMON_REQUEST_HEADERS,
    body: component("TokenRequest", "The token's user and lifetime.", {
      user: z.string().min(1).optional().describe("the current user by default"),
      purpose: z.string().max(256).default("").describe("a label shown in the list of tokens"),
      ttl: ttl.optional().describe(`in seconds; ${TOKEN_DAYS} days by default`),
    }),
    successes: { 201: json(shapes.newToken) },
    errors: [...WRITE_ERRORS, "USER_NOT_FOUND", "TOO_MANY_USERS"],
    example: { url: TOKENS, body: { user: "ann", purpose: "deploy" } },
    async handle({ service, call, body, request }) {
      refuseTokens(call, request);
      const { user = callerName(call), purpose, ttl: ttlMs = TOKEN_DAYS * 86_400_000 } = body;
      if (user === null) throw invalidParam('specify the token\'s user with "user" or --for');
      const made = await service.users.createToken({ user, purpose, ttlMs }, call);
      return { ...jsonResponse({ ...serializeToken(made), token: made.token }), status: 201 };
    },
  }),
  route({
    id: "revokeToken",
    methods: ["delete"],
    path: `${TOKENS}/{id}`,
    summary: "Revoke a token",
    headers: COMMON_REQUEST_HEADERS,
    successes: { 200: deletedResponse },
    errors: [...WRITE_ERRORS, "TOKEN_NOT_FOUND"],
    example: { url: `${TOKENS}/unknown` },
    async handle({ service, call, path }) {
      await service.users.revokeToken(nameIn(path, TOKENS), call);
      return jsonResponse({});
    },
  }),
];

/** Returns the caller's user name, or null for an anonymous client. */
function callerName(call: Call): string | null {
  const author = userOf(call);
  return author && byteStringToText(author.user);
}

/**
 * Rejects callers that authenticate with a token, including etcd's sign-in tokens. Otherwise, a
 * stolen short-lived token could be exchanged for one that lasts years.
 */
function refuseTokens(call: Call, { headers }: FastifyRequest): void {
  const { token } = parseCredentials(headers.authorization, undefined);
  if (userOf(call) === null || token === undefined) return;
  const text = "a token cannot create other tokens: sign in with a password or a certificate";
  throw new ServiceError("PERMISSION_DENIED", text);
}

/** Returns the name that follows `parent` in the path. */
function nameIn(path: string, parent: string): string {
  return byteStringToText(keyFromPath(path, `${parent}/`));
}

/** What a PATCH grants or revokes. Throws ServiceError unless it does exactly one of them. */
function subjectOf<T>(body: {
  readonly grant?: T | undefined;
  readonly revoke?: T | undefined;
}): T {
  const [subject, other] = [body.grant, body.revoke].filter((each) => each !== undefined);
  if (subject !== undefined && other === undefined) return subject;
  throw invalidParam('specify exactly one of "grant" and "revoke"');
}

function permissionOf(given: z.output<typeof shapes.permission>): Permission {
  return { right: given.right, ...rangeOf(given) };
}

function rangeOf(given: Omit<z.output<typeof shapes.permission>, "right">): KeyRange {
  const { key, prefix, start, end, key_encoding: encoding } = given;
  const count = [key, prefix, start].filter((each) => each !== undefined).length;
  if (count !== 1 || (end !== undefined && start === undefined)) {
    throw invalidParam("a permission needs a key, a prefix, or a range from start to end");
  }
  if (key !== undefined) return { key: parseKey(key, encoding) };
  if (prefix !== undefined) return prefixRange(parsePrefix(prefix, encoding));
  const from = parsePrefix(start ?? "", encoding);
  return { key: from, end: end === undefined ? null : parsePrefix(end, encoding) };
}

function serializePermission({ right, key, end }: Permission) {
  const isPrefix = end === prefixEnd(key);
  const { texts, encoding } = serializeKeys(isPrefix ? [key] : [key, end ?? ""]);
  const [from, to] = texts;
  if (end === undefined) return { right, key: from, ...encoding };
  if (isPrefix) return { right, prefix: from, ...encoding };
  return { right, start: from, ...(end !== null && { end: to }), ...encoding };
}

function serializeRole({ name, permissions, isOperator: operator }: Role) {
  return {
    name: byteStringToText(name),
    permissions: new LazyArray(permissions, serializePermission),
    operator,
  };
}

function serializeUser({ name, roles, passwordHash }: User) {
  return {
    name: byteStringToText(name),
    roles: roles.map(byteStringToText),
    password: passwordHash !== null,
  };
}

function serializeToken({ id, user, purpose, leftMs }: TokenView) {
  return { id, user, purpose, expires_in_ms: leftMs };
}
