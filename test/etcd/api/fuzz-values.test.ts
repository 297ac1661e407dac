/**
 * Fuzzes every method with well-formed but meaningless values, through gRPC and the gateway.
 * `STRANGE_ROUNDS` and `STRANGE_SEED` set the length and seed of the run.
 */
import { create, type DescMessage, ScalarType, toJsonString } from "@bufbuild/protobuf";
import { expect, onTestFinished, test } from "vitest";
import { GATEWAY_PATHS } from "../../../src/etcd/api/gateway.ts";
import { finishOrCancel, ROUNDS, SEED } from "../../verify/fuzz/unusual-values.ts";
import { Prng } from "../../support/prng.ts";
import { startEtcdSite } from "./etcd-site.ts";
import { RpcStream } from "./rpc-client.ts";

const URLS = ["http://a.test:1", "http://[::1]:1", `http://${"h".repeat(300)}:1`];
const TEXTS = ["", "a", "root", "__proto__", "\0", "\ud800", "é".repeat(129), ...URLS];
const KEYS = ["", "\0", "a", "b", "\xff", "a/", "a/1", "locks/a/1", "\xff\xff"];
/** The keys of locks and elections are longer than their names, by 2 to 17 bytes. */
const LENGTHS = [4_079, 4_094, 4_095, 4_096, 4_097, 4_098, 70_000];
const ENUMS = [0, 1, 2, 3, 4, 7, -1];
const SMALL = [0n, 0n, 1n, 2n, 901n, -1n];
const LARGE = [2n ** 31n, 9_000_000_000n, 2n ** 53n - 1n, 2n ** 53n, 2n ** 63n - 1n, -(2n ** 63n)];
const HEADERS = [{ "grpc-timeout": "0n" }, { "grpc-timeout": "1500u" }, { hasleader: "true" }];
const DEPTH_MAX = 5;
/** These methods would legitimately stop the single-node cluster or lock out the other calls. */
const EXCLUDED = /Member(Add|Remove|Update)|AuthEnable/;

function scalar(random: Prng, type: ScalarType): unknown {
  // Most requests must get past the first check.
  const isRare = random.chance(20);
  const long = () => random.pick(["k", "\xff"]).repeat(random.pick(LENGTHS));
  if (type === ScalarType.STRING) return isRare ? long() : random.pick(TEXTS);
  if (type === ScalarType.BYTES) return Buffer.from(isRare ? long() : random.pick(KEYS), "latin1");
  if (type === ScalarType.BOOL) return random.pick([false, true]);
  const number = random.pick(isRare ? LARGE : SMALL);
  return type === ScalarType.UINT64 ? BigInt.asUintN(64, number) : number;
}

/** Builds a message with a random subset of fields, and at most one field per oneof. */
function message(random: Prng, schema: DescMessage, depth = 0): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  const presence = random.pick([25, 66]);
  for (const field of schema.fields) {
    const one = (): unknown => {
      if (field.message) return message(random, field.message, depth + 1);
      return field.scalar ? scalar(random, field.scalar) : random.pick(ENUMS);
    };
    const { fieldKind, localName, oneof } = field;
    if (depth > DEPTH_MAX || (localName !== "key" && !random.chance(presence))) continue;
    const length = random.pick([1, 1, 2]);
    const value = fieldKind === "list" ? Array.from({ length }, one) : one();
    if (oneof === undefined) values[localName] = value;
    else values[oneof.localName] = { case: localName, value };
  }
  return values;
}

test("no field value crashes the node", async () => {
  const site = await startEtcdSite();
  onTestFinished(() => site.close());
  const random = new Prng(SEED);
  const session = site.session();
  const all = [...site.methods].filter(([path]) => !EXCLUDED.test(path));
  // Transactions and watches have the most fields.
  const rich = all.filter(([path]) => /KV\/|Watch\//.test(path));
  for (let round = 0; round < ROUNDS; round++) {
    const calls = [...all, ...rich, ...rich].flatMap(([path, { method }]) => {
      const { input, output, parent, name, methodKind } = method;
      const length = methodKind === "bidi_streaming" ? 4 : 1;
      const some = () => Array.from({ length }, () => create(input, message(random, input)));
      const headers = random.chance(20) ? random.pick(HEADERS) : {};
      const call = new RpcStream(session, { path, input, output }, headers);
      for (const each of some()) call.send(each);
      const byGrpc = call.stream.end();
      const [route] = GATEWAY_PATHS[parent.typeName]?.[name] ?? [];
      if (route === undefined) return [byGrpc];
      const body = some().map((each) => toJsonString(input, each));
      return [byGrpc, site.request("POST", `/v3/${route}`).end(body.join(""))];
    });
    await finishOrCancel(calls, site);
    expect(site.fatal.mock.calls.splice(0), `round ${round}`).toEqual([]);
  }
  expect(site.service.revision).toBeGreaterThan(ROUNDS);
});
