/** OpenAPI schemas for the requests and responses of the user, role and token routes. */
import { z } from "zod";
import { PERMISSION_TYPES } from "../../core/kv/auth/users.ts";
import { component } from "./common.ts";

const name = z.string().min(1).max(256);
const encoding = z.literal("base64").optional();

export const permission = component(
  "Permission",
  "A permission for one key, a prefix, or a range.",
  {
    right: z.enum(PERMISSION_TYPES),
    key: z.string().optional().describe("a single key"),
    prefix: z.string().optional().describe("all keys with this prefix; empty: all keys"),
    start: z.string().optional().describe("the start of a range (inclusive)"),
    end: z.string().optional().describe("with start: the end of the range (exclusive)"),
    key_encoding: encoding.describe("for keys that are not valid text"),
  },
);

export const rolePut = component("RolePut", "The complete set of a role's permissions.", {
  permissions: z.array(permission).max(1_000).default([]),
  operator: z
    .boolean()
    .default(false)
    .describe("allows changing members and leadership, compacting, and saving snapshots"),
});

export const rolePatch = component("RolePatch", "Exactly one of grant and revoke.", {
  grant: permission.optional(),
  revoke: z
    .strictObject(permission.shape)
    .omit({ right: true })
    .optional()
    .describe("the key, prefix or range of the permission to remove"),
});

export const role = component("Role", "A role and its permissions.", {
  name,
  permissions: z.array(permission),
  operator: z.boolean(),
});
export const roles = component("Roles", "Roles, sorted by name.", { roles: z.array(role) });

export const userPut = component("UserPut", "Omitted fields are unchanged.", {
  password: z
    .string()
    .min(1)
    .optional()
    .describe("without one, the user authenticates with a certificate or a token"),
  roles: z.array(name).max(1_000).optional(),
});

export const userPatch = component("UserPatch", "Exactly one of grant and revoke.", {
  grant: name.optional().describe("the role to add"),
  revoke: name.optional().describe("the role to remove"),
});

export const user = component("User", "A user. The role root has all permissions.", {
  name,
  roles: z.array(name),
  password: z.boolean().describe("whether the user has a password"),
});
export const users = component("Users", "Users, sorted by name.", { users: z.array(user) });

const tokenView = {
  id: z.string().describe("the id by which to revoke it"),
  user: name,
  purpose: z.string(),
  expires_in_ms: z.int().nonnegative(),
};
export const newToken = component("IssuedToken", "A new token. Only this has its secret.", {
  ...tokenView,
  token: z.string(),
});
export const tokens = component("Tokens", "API tokens, excluding those from password sign-ins.", {
  tokens: z.array(component("Token", "A token, without its secret.", tokenView)),
});

export const auth = component("Auth", "Whether authentication is enabled, and the current user.", {
  enabled: z.boolean(),
  user: name.nullable(),
});
