/** Decodes the requests in etcd's log (etcdserverpb.InternalRaftRequest) that can change data. */
import { fromBinary } from "@bufbuild/protobuf";
import { UnsupportedError } from "../files/limit-violations.ts";
import { DecodedMessage } from "../files/protobuf.ts";
import type { AuthChange } from "../../core/kv/auth/change.ts";
import { BCRYPT_COST_MAX, bcryptCostOf, NO_LOGIN_HASH } from "../../core/kv/auth/password-hash.ts";
import type { AuthInfo } from "../../core/kv/auth/users.ts";
import type { Operation, Txn } from "../../core/kv/commands/operation.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import { RpcError } from "../../net/grpc/status.ts";
import { bcrypt } from "../../service/auth/bcrypt.nodejs.ts";
import { permissionOf } from "../api/auth.ts";
import {
  clampToSafeInteger,
  deleteFromRequest,
  keyRangeOf,
  putFromRequest,
} from "../api/messages.ts";
import {
  CompactionRequestSchema,
  DeleteRangeRequestSchema,
  LeaseGrantRequestSchema,
  PermissionSchema,
  PutRequestSchema,
  TxnRequestSchema,
} from "../proto/etcd_pb.ts";
import { uncheckedTxnFromRequest } from "../api/txn.ts";

export type LoggedRequest =
  /** `isSingle` is true for a put or a delete that was not part of a transaction. */
  | (Txn & { readonly type: "txn"; readonly isSingle: boolean })
  | { readonly type: "compact"; readonly revision: number }
  | { readonly type: "grant"; readonly id: LeaseId; readonly ttlSeconds: number }
  | { readonly type: "revoke"; readonly id: LeaseId }
  | { readonly type: "checkpoint"; readonly ids: readonly LeaseId[] }
  /** `alarm`: an etcdserverpb.AlarmType. */
  | {
      readonly type: "alarm";
      readonly isOn: boolean;
      readonly member: string;
      readonly alarm: number;
    }
  | { readonly type: "auth"; readonly change: AuthChange };

const HEADER = 100;
const ID = 1;
const AlarmAction = { get: 0, activate: 1 } as const;
/** etcd's default. */
const BCRYPT_COST = 10;

/** Returns the user who sent a logged request, or null if it has none. */
export function decodeAuthInfo(entry: Uint8Array): AuthInfo | null {
  const header = new DecodedMessage(entry).message(HEADER);
  const [user, authRevision] = [header.string(2), header.number(3)];
  return user === "" ? null : { user, authRevision };
}

/**
 * Decodes a logged request. Resolves to null if it changes no data. Rejects with UnsupportedError
 * or MalformedError.
 */
export async function decodeRequest(entry: Uint8Array): Promise<LoggedRequest | null> {
  const fields = new DecodedMessage(entry);
  const field = fields.present.find((each) => each !== ID && each !== HEADER) ?? 0;
  const body = fields.bytes(field);
  try {
    if (field < HEADER) return decodeDataRequest(field, body);
    return { type: "auth", change: await decodeAuthChange(field, new DecodedMessage(body)) };
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    throw new UnsupportedError(`only some versions of etcd reject it (${error.message})`);
  }
}

function decodeDataRequest(field: number, body: Uint8Array): LoggedRequest | null {
  const fields = new DecodedMessage(body);
  switch (field) {
    case 4:
      return single(putFromRequest(fromBinary(PutRequestSchema, body)));
    case 5:
      return single(deleteFromRequest(fromBinary(DeleteRangeRequestSchema, body)));
    case 6:
      return {
        type: "txn",
        isSingle: false,
        ...uncheckedTxnFromRequest(fromBinary(TxnRequestSchema, body)),
      };
    case 7: {
      const { revision } = fromBinary(CompactionRequestSchema, body);
      return { type: "compact", revision: clampToSafeInteger(revision) };
    }
    case 8: {
      const ttlSeconds = clampToSafeInteger(fromBinary(LeaseGrantRequestSchema, body).TTL);
      return { type: "grant", id: fields.uint64(2), ttlSeconds };
    }
    case 9:
      return { type: "revoke", id: fields.uint64(1) };
    case 10: {
      const [action, member, alarm] = [fields.number(1), fields.uint64(2), fields.number(3)];
      if (action === AlarmAction.get) return null;
      return { type: "alarm", isOn: action === AlarmAction.activate, member: `${member}`, alarm };
    }
    case 11:
      return {
        type: "checkpoint",
        ids: fields.allBytes(1).map((one) => new DecodedMessage(one).uint64(1)),
      };
    default:
      throw unknownRequest(field);
  }
}

function single(operation: Operation): LoggedRequest {
  return { type: "txn", isSingle: true, compares: [], success: [operation], failure: [] };
}

async function decodeAuthChange(field: number, body: DecodedMessage): Promise<AuthChange> {
  const name = body.string(1);
  switch (field) {
    case 1000:
      return { type: "enable", passwordHash: null };
    case 1011:
      return { type: "disable" };
    case 1100: {
      const hasNoPassword = body.message(3).number(1) !== 0;
      const passwordHash = hasNoPassword ? null : await hashOf(body.bytes(2), body.string(4));
      return { type: "addUser", user: name, passwordHash };
    }
    case 1101:
      return { type: "deleteUser", user: name };
    case 1103: {
      const passwordHash = await hashOf(body.bytes(2), body.string(3));
      return { type: "setPassword", user: name, passwordHash };
    }
    case 1104:
      return { type: "grantRole", user: name, role: body.string(2) };
    case 1105:
      return { type: "revokeRole", user: name, role: body.string(2) };
    case 1200:
      return { type: "addRole", role: name };
    case 1201:
      return { type: "deleteRole", role: name };
    case 1203: {
      const permission = permissionOf(fromBinary(PermissionSchema, body.bytes(2)));
      return { type: "etcdGrant", role: name, permission };
    }
    case 1204:
      return {
        type: "revokePermission",
        role: name,
        range: keyRangeOf(body.bytes(2), body.bytes(3)),
      };
    default:
      throw unknownRequest(field);
  }
}

/** etcd 3.4 logs the password. Later versions log its hash, in base64. */
async function hashOf(password: Uint8Array, encodedHash: string): Promise<string> {
  if (encodedHash === "" && password.length > 0) {
    return bcrypt(Buffer.from(password).toString(), BCRYPT_COST);
  }
  const hash = Buffer.from(encodedHash, "base64").toString("latin1");
  const cost = bcryptCostOf(hash);
  if (cost === null) return NO_LOGIN_HASH;
  if (cost <= BCRYPT_COST_MAX) return hash;
  throw new UnsupportedError(`its password has a bcrypt cost over ${BCRYPT_COST_MAX}`);
}

function unknownRequest(field: number): UnsupportedError {
  return new UnsupportedError(`its type ${field} is unknown`);
}
