/** Compares the encoders of large responses with the protobuf library. */
import { create, fromBinary, toBinary, toJson } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { encodeIds } from "../../../src/etcd/api/encoding.ts";
import { JsonEncoder } from "../../../src/etcd/api/json-encoder.ts";
import { TxnResponseSchema } from "../../../src/etcd/proto/etcd_pb.ts";
import { txnResponse } from "../../../src/etcd/api/results.ts";
import { etcdApi } from "../../../src/etcd/api/api.ts";
import { messageOf } from "../../net/request/messages.ts";
import { piecesOfEncoding } from "./encodings.ts";

const size = fc.constantFrom(0, 1, 127, 128, 17_000, 140_000);
const number = fc.constantFrom(1, 127, 128, 2 ** 32, Number.MAX_SAFE_INTEGER);
const entry = fc.record({
  key: fc.constantFrom("a", "\xff\0", "k".repeat(200)),
  value: size.map((length) => Buffer.alloc(length, 7)),
  version: number,
  createRevision: number,
  modRevision: number,
  lease: fc.constantFrom(undefined, 5, 2n ** 64n - 1n),
});
const entries = fc.array(entry, { maxLength: 4 });
const { txn } = fc.letrec((tie) => ({
  txn: fc.record({
    type: fc.constant("txn"),
    succeeded: fc.boolean(),
    results: fc.array(tie("result"), { maxLength: 3 }),
  }),
  result: fc.oneof(
    { maxDepth: 3 },
    fc.record({ type: fc.constant("get"), items: entries, count: number, more: fc.boolean() }),
    fc.record({ type: fc.constant("put"), previous: fc.option(entry) }),
    fc.record({ type: fc.constant("delete"), deleted: number, previous: entries }),
    tie("txn"),
  ),
}));

function entriesIn(result): unknown[] {
  if (result.type === "txn") return result.results.flatMap(entriesIn);
  return [result.items ?? result.previous ?? []].flat();
}

function decodedIn({ responses }): unknown[] {
  return responses.flatMap(({ response: { case: kind, value } }) => {
    if (kind === "responseTxn") return decodedIn(value);
    return [value.kvs ?? value.prevKvs ?? value.prevKv ?? []].flat();
  });
}

function jsonOf(schema, pieces: readonly Uint8Array[]): unknown {
  const encoder = new JsonEncoder(schema, Buffer.concat(pieces).length);
  return JSON.parse(pieces.map((piece) => encoder.push(piece)).join(""));
}

test("a transaction response matches the library's protobuf and JSON encodings", async () => {
  const header = { clusterId: 2n ** 64n - 1n, memberId: 1n, revision: 9n, raftTerm: 300n };
  const encodedIds = encodeIds(header.clusterId, header.memberId);
  const property = fc.property(txn, (result) => {
    const pieces = piecesOfEncoding(txnResponse({ ...header, encodedIds }, 9, result));
    const bytes = Buffer.concat(pieces);
    const message = fromBinary(TxnResponseSchema, bytes);
    expect(bytes.equals(toBinary(TxnResponseSchema, message))).toBe(true);
    expect(message.header).toMatchObject(header);
    const expected = entriesIn(result).map(({ key, value, modRevision, lease = 0 }) => {
      return [key, value.length, BigInt(modRevision), BigInt.asIntN(64, BigInt(lease))];
    });
    const found = decodedIn(message).map(({ key, value, modRevision, lease }) => {
      return [Buffer.from(key).toString("latin1"), value.length, modRevision, lease];
    });
    expect(found).toEqual(expected);
    const json = toJson(TxnResponseSchema, message, { useProtoFieldName: true });
    expect(jsonOf(TxnResponseSchema, pieces)).toEqual(json);
  });
  await fc.assert(property, { numRuns: 25 });
});

test("every response field matches the library's JSON encoding", () => {
  const values = {
    bytes: () => Buffer.of(0, 255),
    text: () => 'é"',
    number: () => 1,
    count: () => 2,
  };
  for (const { method } of etcdApi({}, {}).values()) {
    for (const message of [messageOf(method.output, values), create(method.output)]) {
      const json = toJson(method.output, message, { useProtoFieldName: true });
      expect(jsonOf(method.output, [toBinary(method.output, message)]), method.name).toEqual(json);
    }
  }
});
