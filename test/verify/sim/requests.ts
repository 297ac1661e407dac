/** Sends one client request to a node's service, and converts the response for the history. */
import { must } from "../../../src/lib/assert.ts";
import { byteStringToBytes, byteString } from "../../../src/lib/bytes.ts";
import type { PlainCommand } from "../../../src/core/kv/commands/command.ts";
import { keyFromBytes, prefixEnd } from "../../../src/core/kv/mvcc/key.ts";
import type { Compare } from "../../../src/core/kv/commands/compare.ts";
import { NO_LEASE, type Operation, type Txn } from "../../../src/core/kv/commands/operation.ts";
import { queryForRange } from "../../../src/core/kv/mvcc/query.ts";
import type { OperationResult } from "../../../src/core/kv/commands/result.ts";
import { isReadOnly } from "../../../src/core/kv/commands/txn.ts";
import type { KeyValue } from "../../../src/core/kv/mvcc/version.ts";
import type { Call } from "../../../src/net/request/call.ts";
import { ServiceError } from "../../../src/net/request/errors.ts";
import type { KvService } from "../../../src/service/kv-service.ts";
import type { ReadCall } from "../../../src/net/request/call.ts";
import type {
  AnyOperation,
  Item,
  Operation as KeyOperation,
  RangeOperation,
  StepResult,
  TxnOperation,
  TxnStep,
} from "../checker/history.ts";
import { ttlOf, type ClientRequest } from "./workload.ts";

/** The result of a request, as the history records it. */
export interface RequestResult {
  readonly outcome: AnyOperation["outcome"];
  readonly out?: AnyOperation["out"];
  /** The error code of a failed request. */
  readonly code?: string;
}

const BYTES_MAX = 1_000_000;

/** Resolves with the outcome, even if the request fails. */
export async function sendRequest(
  service: KvService,
  request: ClientRequest,
  call: ReadCall,
): Promise<RequestResult> {
  try {
    return await dispatch(service, request, call);
  } catch (error) {
    if (!(error instanceof ServiceError)) throw error;
    return resultOfError(error);
  }
}

function resultOfError({ code, outcome, details }: ServiceError): RequestResult {
  // Only a failed condition reports the key's current state.
  const { version, mod_revision: modRevision, revision } = details;
  if (version === undefined) return { outcome: outcome === "unknown" ? outcome : "failed", code };
  const of = version === 0 ? {} : { revision: Number(modRevision) };
  const out = { version: Number(version), ...of, storeRevision: Number(revision) };
  return { outcome: "refused", out, code };
}

function dispatch(
  service: KvService,
  request: ClientRequest,
  call: ReadCall,
): Promise<RequestResult> {
  switch (request.op) {
    case "get":
      return get(service, request.key, call);
    case "range":
      return range(service, request.in, call);
    case "txn":
      return txn(service, request.in, call);
    case "put":
    case "delete":
    case "increment":
      return write(service, request, call);
  }
}

async function get(service: KvService, key: string, call: ReadCall): Promise<RequestResult> {
  const { found, storeRevision } = await service.reads.get(keyNamed(key), null, call);
  return { outcome: "ok", out: { ...keyStateOf(found), storeRevision } };
}

async function range(
  service: KvService,
  { prefix, keys, limit, at }: RangeOperation["in"],
  call: ReadCall,
): Promise<RequestResult> {
  const revision = at ?? null;
  if (prefix === undefined) {
    const named = (keys ?? []).map(keyNamed);
    const many = { keys: named, revision, bytesMax: BYTES_MAX };
    const { found, storeRevision } = await service.reads.getMany(many, call);
    const items = found.flatMap((each) => (each === null ? [] : [itemOf(each)]));
    return { outcome: "ok", out: { items, storeRevision } };
  }
  const start = keyNamed(prefix);
  const span = queryForRange({ key: start, end: prefixEnd(start) });
  if (revision !== null) span.revision = revision;
  if (limit === 0) {
    const { found, storeRevision } = await service.reads.count(span, call);
    return { outcome: "ok", out: { items: [], count: found, storeRevision } };
  }
  const listing = await service.reads.list({ ...span, limit: limit ?? 1_000 }, BYTES_MAX, call);
  const { found, storeRevision } = listing;
  const items = found.items.map(itemOf);
  const count = found.next === null ? { count: items.length } : {};
  return { outcome: "ok", out: { items, ...count, storeRevision } };
}

async function write(
  service: KvService,
  request: Pick<KeyOperation, "key" | "op" | "in">,
  call: Call,
): Promise<RequestResult> {
  const result = await service.write(commandOf(request), call);
  const { current, revision } = result;
  const version = current?.version ?? 0;
  const [counted] = result.txn?.results ?? [];
  if (counted?.type === "increment") {
    const value = String(counted.value);
    const told = { version: counted.current.version, revision, storeRevision: revision, value };
    return { outcome: "ok", out: told };
  }
  const deleted = request.op === "delete" ? { deleted: result.deleted } : {};
  return { outcome: "ok", out: { version, revision, storeRevision: revision, ...deleted } };
}

function commandOf({ op, key, in: input }: Pick<KeyOperation, "key" | "op" | "in">): PlainCommand {
  const { value = "", ifVersion, lease, by = 0 } = input;
  if (op === "increment") {
    const success = [operationOf({ op, key, by })];
    return { type: "txn", compares: [], success, failure: [] };
  }
  const change = {
    key: keyNamed(key),
    conditions:
      ifVersion === undefined
        ? []
        : [{ target: "version", relation: "=", number: ifVersion } as const],
    returnPrevious: false,
  };
  if (op !== "put") return { type: "delete", ...change };
  const life =
    lease === undefined ? {} : ({ lease: { kind: "ttl", ttlMs: ttlOf(lease) } } as const);
  return { type: "put", ...change, value: byteStringToBytes(value), ...life };
}

async function txn(
  service: KvService,
  wanted: TxnOperation["in"],
  call: Call,
): Promise<RequestResult> {
  const whole: Txn = {
    compares: wanted.compare.map(compareOf),
    success: wanted.success.map(operationOf),
    failure: wanted.failure.map(operationOf),
  };
  const { revision, txn: told } = isReadOnly(whole)
    ? await service.reads.txn(whole, call)
    : await service.write({ type: "txn", ...whole }, call);
  const { succeeded, results } = must(told, "the transaction result is missing");
  const out = { succeeded, revision, results: results.map(stepOut) };
  return { outcome: "ok", out };
}

function compareOf({ key, target, relation, to }: TxnOperation["in"]["compare"][number]): Compare {
  const of = { key: keyNamed(key), relation } as const;
  if (target === "value") return { ...of, target, value: byteStringToBytes(String(to)) };
  return { ...of, target, number: Number(to) };
}

function operationOf(step: TxnStep): Operation {
  switch (step.op) {
    case "get": {
      const all = { limit: 0, keysOnly: false, countOnly: false };
      return { type: "get", key: keyNamed(step.key), ...all };
    }
    case "put": {
      const key = keyNamed(step.key);
      const value = byteStringToBytes(step.value);
      return { type: "put", key, value, lease: NO_LEASE, returnPrevious: false };
    }
    case "increment":
      return { type: "increment", key: keyNamed(step.key), by: step.by, initial: 0 };
    case "delete":
      return { type: "delete", key: keyNamed(step.key), returnPrevious: false };
    case "deletePrefix": {
      const key = keyNamed(step.prefix);
      return { type: "delete", key, end: prefixEnd(key), returnPrevious: false };
    }
  }
}

function stepOut(result: OperationResult): StepResult {
  switch (result.type) {
    case "put":
      return { version: result.current.version, revision: result.current.modRevision };
    case "increment": {
      const { version, modRevision: revision } = result.current;
      return { version, revision, value: String(result.value) };
    }
    case "delete":
      return { deleted: result.deleted };
    case "get":
      // A replayed response omits the results of reads.
      return result.more ? {} : keyStateOf(result.items[0] ?? null);
    case "txn":
      throw new Error("unexpected nested transaction");
  }
}

function keyStateOf(found: KeyValue | null) {
  if (found === null) return { version: 0, value: null };
  const { version, modRevision: revision } = found;
  return { version, revision, value: byteString(found.value) };
}

function itemOf({ key, version, modRevision, value }: KeyValue): Item {
  return { key, version, revision: modRevision, value: byteString(value) };
}

function keyNamed(name: string) {
  return keyFromBytes(byteStringToBytes(name));
}
