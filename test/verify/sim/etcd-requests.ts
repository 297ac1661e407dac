/** Sends simulated client requests through the etcd API's handlers, with protobuf encoding. */
import {
  create,
  type DescMessage,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import { Backend } from "../../../src/etcd/api/backend.ts";
import type { CallContext } from "../../../src/etcd/api/exchange.ts";
import { kvHandlers } from "../../../src/etcd/api/kv.ts";
import {
  Compare_CompareResult as Result,
  Compare_CompareTarget as Target,
  type CompareSchema,
  DeleteRangeRequestSchema,
  DeleteRangeResponseSchema,
  type KeyValue,
  PutRequestSchema,
  PutResponseSchema,
  RangeRequestSchema,
  RangeResponseSchema,
  type RequestOpSchema,
  type ResponseOp,
  TxnRequestSchema,
  TxnResponseSchema,
} from "../../../src/etcd/proto/etcd_pb.ts";
import { asRpcError } from "../../../src/etcd/api/errors.ts";
import { Code } from "../../../src/net/grpc/status.ts";
import { keyFromBytes, prefixEnd } from "../../../src/core/kv/mvcc/key.ts";
import { bytesOfKey } from "../../../src/etcd/api/messages.ts";
import { byteStringToBytes, byteString } from "../../../src/lib/bytes.ts";
import { must } from "../../../src/lib/assert.ts";
import type { Call } from "../../../src/net/request/call.ts";
import { Gate } from "../../../src/service/gate.ts";
import type { KvService } from "../../../src/service/kv-service.ts";
import type {
  Compare,
  Item,
  Operation as KeyOperation,
  RangeOperation,
  StepResult,
  TxnOperation,
  TxnStep,
} from "../checker/history.ts";
import type { RequestResult } from "./requests.ts";
import type { ClientRequest } from "./workload.ts";
import { bytesOfEncoding } from "../../etcd/api/encodings.ts";

/** Whether one etcd request can express this. etcd has no increment and no put with a TTL. */
export function isSupportedByEtcd(request: ClientRequest): boolean {
  switch (request.op) {
    case "get":
    case "delete":
      return true;
    case "put":
      return request.in.lease === undefined;
    case "range":
      return request.in.prefix !== undefined;
    case "txn":
      return [...request.in.success, ...request.in.failure].every(({ op }) => op !== "increment");
    case "increment":
      return false;
  }
}

/** Resolves with the outcome, even if the request fails. */
export async function sendEtcdRequest(
  service: KvService,
  request: ClientRequest,
  call: Call,
): Promise<RequestResult> {
  try {
    return await new EtcdClient(service, call).send(request);
  } catch (error) {
    const { code, message } = must(asRpcError(error), String(error));
    // Every other error means that the request was not applied.
    const isUnknown = code === Code.unknown || message.includes("timed out");
    return { outcome: isUnknown ? "unknown" : "failed" };
  }
}

class EtcdClient {
  readonly #handlers: ReturnType<typeof kvHandlers>;
  readonly #context: CallContext;

  constructor(service: KvService, call: Call) {
    const gate = new Gate();
    gate.serve(service);
    this.#handlers = kvHandlers(new Backend({ gate, cluster: () => "c" }));
    this.#context = { call } as CallContext;
  }

  send(request: ClientRequest): Promise<RequestResult> {
    switch (request.op) {
      case "get":
        return this.#get(request.key);
      case "range":
        return this.#range(request.in);
      case "txn":
        return this.#txn(request.in);
      case "put":
      case "delete":
      case "increment":
        return request.in.ifVersion === undefined
          ? this.#write(request.op, request.key, request.in.value)
          : this.#writeIf(request.op, request.key, request.in);
    }
  }

  async #get(key: string): Promise<RequestResult> {
    const { header, kvs } = await this.#read({ key: byteStringToBytes(key) });
    return {
      outcome: "ok",
      out: { ...keyStateOf(kvs[0]), storeRevision: Number(header?.revision) },
    };
  }

  async #range({ prefix = "", limit, at = 0 }: RangeOperation["in"]) {
    const only = limit === 0 ? { countOnly: true } : { limit: BigInt(limit ?? 0) };
    const request = { ...prefixed(prefix), revision: BigInt(at), ...only };
    const { header, kvs, count } = await this.#read(request);
    const storeRevision = Number(header?.revision);
    const items = kvs.map(itemOf);
    return { outcome: "ok", out: { items, count: Number(count), storeRevision } } as const;
  }

  async #write(op: KeyOperation["op"], key: string, value = ""): Promise<RequestResult> {
    if (op === "delete") {
      const request = { key: byteStringToBytes(key) };
      const { header, deleted } = await this.#delete(request);
      const revision = Number(header?.revision);
      const told = { version: 0, revision, storeRevision: revision, deleted: Number(deleted) };
      return { outcome: "ok", out: told };
    }
    const request = { key: byteStringToBytes(key), value: byteStringToBytes(value), prevKv: true };
    const { header, prevKv } = await this.#put(request);
    const revision = Number(header?.revision);
    const version = 1 + Number(prevKv?.version ?? 0n);
    return { outcome: "ok", out: { version, revision, storeRevision: revision } };
  }

  /** A conditional write, as a transaction that reads the key on a version mismatch. */
  async #writeIf(
    op: "put" | "delete" | "increment",
    key: string,
    wanted: KeyOperation["in"],
  ): Promise<RequestResult> {
    const { ifVersion = 0, value = "" } = wanted;
    const step: TxnStep = op === "delete" ? { op, key } : { op: "put", key, value };
    const compare = [{ key, target: "version", relation: "=", to: ifVersion }] as const;
    const failure = [{ op: "get", key }] as const;
    const ending = await this.#txn({ compare, success: [step], failure });
    const { succeeded, revision: storeRevision, results } = ending.out;
    const [told] = results;
    if (!succeeded) {
      const { version = 0, revision } = told ?? {};
      const of = version === 0 ? {} : { revision };
      return { outcome: "refused", out: { version, ...of, storeRevision } };
    }
    const after = op === "delete" ? { ...told, version: 0 } : { version: ifVersion + 1 };
    return { outcome: "ok", out: { ...after, revision: storeRevision, storeRevision } };
  }

  async #txn({ compare, success, failure }: TxnOperation["in"]) {
    const request = {
      compare: compare.map(compareOf),
      success: success.map(operationOf),
      failure: failure.map(operationOf),
    };
    const asked = decoded(TxnRequestSchema, request);
    const answer = decoded(TxnResponseSchema, await this.#handlers.txn(asked, this.#context));
    const { header, succeeded, responses } = answer;
    const results = responses.map(stepOut);
    return {
      outcome: "ok",
      out: { succeeded, revision: Number(header?.revision), results },
    } as const;
  }

  async #read(request: MessageInitShape<typeof RangeRequestSchema>) {
    const asked = decoded(RangeRequestSchema, request);
    return decoded(RangeResponseSchema, await this.#handlers.range(asked, this.#context));
  }

  async #put(request: MessageInitShape<typeof PutRequestSchema>) {
    const asked = decoded(PutRequestSchema, request);
    return decoded(PutResponseSchema, await this.#handlers.put(asked, this.#context));
  }

  async #delete(request: MessageInitShape<typeof DeleteRangeRequestSchema>) {
    const asked = decoded(DeleteRangeRequestSchema, request);
    const answer = await this.#handlers.deleteRange(asked, this.#context);
    return decoded(DeleteRangeResponseSchema, answer);
  }
}

/** Round-trips a message through its wire encoding. */
function decoded<Of extends DescMessage>(schema: Of, message: MessageInitShape<Of>) {
  const bytes =
    Symbol.iterator in message
      ? bytesOfEncoding(message)
      : toBinary(schema, create(schema, message));
  return fromBinary(schema, bytes) as MessageShape<Of>;
}

function prefixed(prefix: string) {
  const end = prefixEnd(keyFromBytes(byteStringToBytes(prefix)));
  return {
    key: byteStringToBytes(prefix),
    rangeEnd: end === null ? Uint8Array.of(0) : bytesOfKey(end),
  };
}

const RESULTS = {
  "=": Result.EQUAL,
  "!=": Result.NOT_EQUAL,
  "<": Result.LESS,
  ">": Result.GREATER,
} as const;

function compareOf({ key, target, relation, to }: Compare): MessageInitShape<typeof CompareSchema> {
  const of = { key: byteStringToBytes(key), result: RESULTS[relation] };
  const number = BigInt(target === "value" ? 0 : to);
  switch (target) {
    case "value":
      const value = byteStringToBytes(String(to));
      return { ...of, target: Target.VALUE, targetUnion: { case: "value", value } };
    case "version":
      return { ...of, target: Target.VERSION, targetUnion: { case: target, value: number } };
    case "createRevision":
      return { ...of, target: Target.CREATE, targetUnion: { case: target, value: number } };
    case "modRevision":
      return { ...of, target: Target.MOD, targetUnion: { case: target, value: number } };
  }
}

function operationOf(step: TxnStep): MessageInitShape<typeof RequestOpSchema> {
  switch (step.op) {
    case "get":
      return { request: { case: "requestRange", value: { key: byteStringToBytes(step.key) } } };
    case "put": {
      const value = { key: byteStringToBytes(step.key), value: byteStringToBytes(step.value) };
      return { request: { case: "requestPut", value } };
    }
    case "delete":
      return {
        request: { case: "requestDeleteRange", value: { key: byteStringToBytes(step.key) } },
      };
    case "deletePrefix":
      return { request: { case: "requestDeleteRange", value: prefixed(step.prefix) } };
    case "increment":
      throw new Error("the etcd API has no increment");
  }
}

function stepOut({ response }: ResponseOp): StepResult {
  if (response.case === "responseRange") return keyStateOf(response.value.kvs[0]);
  if (response.case !== "responseDeleteRange") return {};
  return { deleted: Number(response.value.deleted) };
}

function keyStateOf(found: KeyValue | undefined) {
  if (found === undefined) return { version: 0, value: null };
  const { version, revision, value } = itemOf(found);
  return { version, revision, value };
}

function itemOf({ key, version, modRevision, value }: KeyValue): Item {
  const of = { version: Number(version), revision: Number(modRevision) };
  return { key: byteString(key), ...of, value: byteString(value) };
}
