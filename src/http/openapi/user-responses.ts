/** The bodies of requests and answers about users, as the document of the API describes them. */
import { z } from "zod";
import { RIGHTS } from "../../kv/auth/users.ts";
import { component } from "./parts.ts";

const name = z.string().min(1).max(256);
const encoding = z.literal("base64").optional();

export const permission = component("Permission", "A right to one key, a prefix, or a range.", {
  right: z.enum(RIGHTS),
  key: z.string().optional().describe("this key alone"),
  prefix: z.string().optional().describe("all keys that begin so; empty: all keys"),
  start: z.string().optional().describe("all keys from this one on"),
  end: z.string().optional().describe("with start: the first key that is not meant"),
  key_encoding: encoding.describe("where a key is no text"),
});

export const rolePut = component("RolePut", "What the users of a role may do; all of it.", {
  permissions: z.array(permission).max(1_000).default([]),
  operator: z
    .boolean()
    .default(false)
    .describe("they may change members and leadership, compact, and save snapshots"),
});

export const rolePatch = component("RolePatch", "Exactly one of grant and revoke.", {
  grant: permission.optional(),
  revoke: z
    .strictObject(permission.shape)
    .omit({ right: true })
    .optional()
    .describe("the key, prefix or range of the permission to remove"),
});

export const role = component("Role", "What the users of a role may do.", {
  name,
  permissions: z.array(permission),
  operator: z.boolean(),
});
export const roles = component("Roles", "In the order of their names.", { roles: z.array(role) });

export const userPut = component("UserPut", "What is left out stays as it is.", {
  password: z.string().min(1).optional().describe("none: the user has a certificate or a token"),
  roles: z.array(name).max(1_000).optional(),
});

export const userPatch = component("UserPatch", "Exactly one of grant and revoke.", {
  grant: name.optional().describe("the role to add"),
  revoke: name.optional().describe("the role to remove"),
});

export const user = component("User", "A user. The role root may do everything.", {
  name,
  roles: z.array(name),
  password: z.boolean().describe("whether the user has one"),
});
export const users = component("Users", "In the order of their names.", { users: z.array(user) });

const tokenView = {
  id: z.string().describe("to revoke it by"),
  user: name,
  purpose: z.string(),
  expires_in_ms: z.int().nonnegative(),
};
export const newToken = component("NewToken", "A token. Nobody can read it again.", {
  ...tokenView,
  token: z.string(),
});
export const tokens = component("Tokens", "Tokens that programs have; not those of passwords.", {
  tokens: z.array(component("Token", "A token, without what proves it.", tokenView)),
});

export const auth = component("Auth", "Whether clients must be users, and who this one is.", {
  enabled: z.boolean(),
  user: name.nullable(),
});
