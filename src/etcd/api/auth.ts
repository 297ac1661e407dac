/**
 * etcd's Auth service. Users, roles and tokens are shared with the HTTP API.
 *
 * `authRevision` can grow faster than in etcd. Unlike in etcd, even an empty transaction needs a
 * user while authentication is enabled.
 */
import { textToByteString } from "../../lib/buffer.nodejs.ts";
import type { AuthChange } from "../../core/kv/auth/change.ts";
import { BCRYPT_COST_MAX, bcryptCostOf } from "../../core/kv/auth/password-hash.ts";
import { type Permission, PERMISSION_TYPES, ROOT } from "../../core/kv/auth/users.ts";
import { newToken } from "../../service/auth/secrets.nodejs.ts";
import type { Call } from "../../net/request/call.ts";
import type { Backend } from "./backend.ts";
import type { Handlers } from "./exchange.ts";
import { keyRangeOf } from "./messages.ts";
import type { Auth, Permission as PermissionMessage } from "../proto/etcd_pb.ts";
import { Code, RpcError } from "../../net/grpc/status.ts";
import { etcdError } from "./errors.ts";
import { listResponse } from "./encoding.ts";
import { FIRST_KEY } from "../../core/kv/mvcc/key.ts";
import { permissionFields } from "../files/auth-records.ts";

/** Longer than any base64-encoded bcrypt hash. */
const HASHED_CHARS_MAX = 128;
const ROOT_PERMISSIONS: readonly Permission[] = [{ right: "readwrite", key: FIRST_KEY, end: null }];

type Change = (
  change: AuthChange,
  call: Call,
) => Promise<{ header: ReturnType<Backend["header"]> }>;

export function authHandlers(backend: Backend): Handlers<typeof Auth> {
  const change: Change = async (wanted, call) => {
    await backend.service.users.change(wanted, call);
    return { header: backend.header() };
  };
  return {
    ...userHandlers(backend, change),
    ...roleHandlers(backend, change),

    async authEnable(_request, { call }) {
      await backend.service.users.enable(null, call);
      return { header: backend.header() };
    },

    authDisable: (_request, { call }) => change({ type: "disable" }, call),

    async authStatus() {
      const { isEnabled: enabled, revision } = backend.service.users.status;
      return { header: backend.header(), enabled, authRevision: BigInt(revision) };
    },

    async authenticate({ name: user, password }, { call }) {
      const { users } = backend.service;
      const token = await users.login({ user, password }, call).catch((error: unknown) => {
        throw users.hasNoPassword(user) ? noPassword() : error;
      });
      return { header: backend.header(), token };
    },
  };
}

function userHandlers(backend: Backend, change: Change) {
  return {
    async userAdd({ name, password, options }, { call }) {
      if (name === "") throw etcdError("userEmpty");
      await backend.service.users.add(name, options?.noPassword ? null : password, call);
      return { header: backend.header() };
    },

    async userGet({ name }, { call }) {
      const user = await backend.service.users.user(name, call);
      return listResponse(backend.header(), user.roles, (out, role) => out.bytes(2, role));
    },

    async userList(_request, { call }) {
      const found = await backend.service.users.list(call, ({ users }) => users);
      return listResponse(backend.header(), found, (out, { name }) => out.bytes(2, name));
    },

    userDelete: ({ name }, { call }) =>
      change({ type: "deleteUser", user: textToByteString(name) }, call),

    /** As in etcd, setting an empty password locks the user out. */
    async userChangePassword({ name: user, password, hashedPassword }, { call }) {
      if (password === "" && hashedPassword !== "") {
        const passwordHash = bcryptOf(hashedPassword);
        return change({ type: "setPassword", user: textToByteString(user), passwordHash }, call);
      }
      await backend.service.users.setPassword({ user, password: password || newToken() }, call);
      return { header: backend.header() };
    },

    userGrantRole: ({ user, role }, { call }) =>
      change(
        { type: "grantRole", user: textToByteString(user), role: textToByteString(role) },
        call,
      ),

    userRevokeRole: ({ name, role }, { call }) =>
      change(
        { type: "revokeRole", user: textToByteString(name), role: textToByteString(role) },
        call,
      ),
  } satisfies Partial<Handlers<typeof Auth>>;
}

function roleHandlers(backend: Backend, change: Change) {
  return {
    async roleAdd({ name }, { call }) {
      if (name === "") throw etcdError("roleEmpty");
      return change({ type: "addRole", role: textToByteString(name) }, call);
    },

    async roleGet({ role: name }, { call }) {
      const { permissions } = await backend.service.users.role(name, call);
      const perm = name === ROOT ? ROOT_PERMISSIONS : permissions;
      return listResponse(backend.header(), perm, (out, each) =>
        out.message(2, permissionFields, each),
      );
    },

    async roleList(_request, { call }) {
      const found = await backend.service.users.list(call, ({ roles }) => roles);
      return listResponse(backend.header(), found, (out, { name }) => out.bytes(2, name));
    },

    roleDelete: ({ role }, { call }) =>
      change({ type: "deleteRole", role: textToByteString(role) }, call),

    async roleGrantPermission({ name, perm }, { call }) {
      if (perm === undefined) throw etcdError("permissionNotGiven");
      const permission = permissionOf(perm);
      await backend.service.users.grantLikeEtcd(name, permission, call);
      return { header: backend.header() };
    },

    roleRevokePermission({ role, key, rangeEnd }, { call }) {
      const range = keyRangeOf(key, rangeEnd);
      return change({ type: "revokePermission", role: textToByteString(role), range }, call);
    },
  } satisfies Partial<Handlers<typeof Auth>>;
}

/** `hashedPassword` is a bcrypt hash in base64. Any other text would lock the user out. */
function bcryptOf(hashedPassword: string): string {
  const hash = Buffer.from(hashedPassword.slice(0, HASHED_CHARS_MAX), "base64").toString("latin1");
  if ((bcryptCostOf(hash) ?? Number.POSITIVE_INFINITY) <= BCRYPT_COST_MAX) return hash;
  const text = `hashedPassword must be bcrypt in base64, with a cost of at most ${BCRYPT_COST_MAX}`;
  throw new RpcError(Code.invalidArgument, text);
}

/** etcd sends this error without the usual `etcdserver:` prefix. */
function noPassword(): RpcError {
  const text = "auth: authentication failed, password was given for no password user";
  return new RpcError(Code.unknown, text);
}

/** Throws RpcError. */
export function permissionOf({ permType, key, rangeEnd }: PermissionMessage): Permission {
  const range = keyRangeOf(key, rangeEnd);
  const isEmpty = typeof range.end === "string" && range.end <= range.key;
  const right = PERMISSION_TYPES[permType];
  // A protobuf enum field can hold undefined numbers.
  if (key.length === 0 || isEmpty || right === undefined) throw etcdError("invalidAuthManagement");
  return { right, ...range };
}
