/** The bodies of peer calls match those of released versions, and invalid ones are rejected. */
import { describe, expect, test } from "vitest";
import { MalformedError } from "../../../src/lib/bytes.ts";
import { MEMBERS_MAX } from "../../../src/core/raft/membership.ts";
import { type Packable, encodeWithChecksum } from "../../../src/net/peer/wire/msgpack.ts";
import { ALL_CALLS, PEER_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";
import { FORWARD_COUNT_MAX } from "../../../src/net/peer/wire/protocol.ts";
import golden from "../../golden/peer-calls.json" with { type: "json" };
import { n1, n2 } from "./arbitrary.ts";
import { CALL_EXAMPLES } from "./call-examples.ts";

const { forward, readIndex, hello, snapshot, members, digest } = PEER_CALLS;
const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");

describe.each(ALL_CALLS)("the %s call", (name, call) => {
  test("has the path and frame kind of the golden file", () => {
    expect(golden[name]).toMatchObject({ path: call.path, frame: call.frame ?? null });
  });

  test.each(["request", "reply"])("encodes and decodes each %s as in the golden file", (part) => {
    const { encode, decode } = call[part];
    const recorded = golden[name][part];
    const read = (body: string) => decode(Buffer.from(body, "hex"), { from: n1, to: n2 });
    expect(CALL_EXAMPLES[name][part].map(encode).map(hex)).toEqual(recorded);
    expect(recorded.map(read)).toStrictEqual(CALL_EXAMPLES[name][part]);
  });
});

test("decoded proposals and keys are copies that do not retain the body", () => {
  const proposals = forward.request.decode(forward.request.encode([new Uint8Array(3)]));
  const { start } = digest.request.decode(digest.request.encode(CALL_EXAMPLES.digest.request[0]));
  for (const copy of [...proposals, start]) expect(copy.buffer.byteLength).toBe(copy.length);
});

test("the longest key fits into a request for digests", () => {
  const [, question] = CALL_EXAMPLES.digest.request;
  const body = digest.request.encode({ ...question, start: new Uint8Array(4_096 + 1) });
  expect(body.length).toBeLessThan(digest.bytesMax - 100);
});

test("a snapshot reply with an offset beyond the file is invalid", () => {
  const fits = (offset: number) => snapshot.fits({ bytes: 10 }, { type: "want", offset });
  expect([fits(10), fits(11)]).toEqual([true, false]);
});

describe("invalid bodies", () => {
  const read =
    ({ decode }) =>
    (...fields: readonly Packable[]) =>
    () =>
      decode(encodeWithChecksum(fields));
  const [memberRequest, memberReply] = [members.request, members.reply].map(read);
  const [digestRequest, digestReply] = [digest.request, digest.reply].map(read);
  const [proposed, indexed, chunk] = [forward.request, readIndex.reply, snapshot.request].map(read);
  const changed = (...change: readonly Packable[]) => memberRequest(0, [change]);
  const url = "http://n4.test:5001";
  const many = Array.from({ length: MEMBERS_MAX + 1 }, () => [3, "n4", "", "", false]);
  const key = new Uint8Array(2);
  const chain = "0123456789abcdef";

  test.each<[string, () => unknown]>([
    ["an unknown refusal reason", read(forward.reply)(1, 7, [2, null])],
    ["an invalid leader name", indexed(1, 7, [0, "a b"])],
    ["a read index that is neither confirmed nor refused", indexed(2, 7, [12, true])],
    ["a read index reply with a missing field", indexed(0, 7, 12)],
    ["too many proposals", proposed(...Array.from({ length: FORWARD_COUNT_MAX + 1 }, () => key))],
    ["a string as a proposal", proposed("put")],
    ["a hello without a name", read(hello.reply)("", true, true, null, url)],
    ["a hello without a URL", read(hello.reply)("n2", true, true, null, "a\r\nb")],
    ["an empty request with a field", read(hello.request)(1)],
    ["a flag that is missing", read(readIndex.request)()],
    ["a number for a flag", read(readIndex.request)(1)],
    ["a confirmation without an epoch", read(readIndex.request)(false, [7])],
    ["a chunk beyond the end of the file", chunk(7, "s", 10, 9, key)],
    ["an empty chunk", chunk(7, "s", 10, 9, new Uint8Array())],
    ["a chunk that is too large", chunk(7, "s", 2 ** 30, 0, new Uint8Array(2 ** 20 + 1))],
    ["a chunk with a path in its name", chunk(7, "../s", 10, 0, key)],
    ["a chunk of a hidden file", chunk(7, "..", 10, 0, key)],
    ["an unknown reason for refusing a chunk", read(snapshot.reply)(1, 9)],
    ["a digest request without a key", digestRequest(7, 1, 2, 3, null)],
    ["a string as the key", digestRequest(7, 1, 2, "key", 3, null)],
    ["majority digests without a round", digestRequest(7, 1, 2, key, 3, [chain, chain])],
    ["an invalid majority digest", digestRequest(7, 1, 2, key, 3, [0, "chain", null])],
    ["a reply with a missing field", digestReply(chain)],
    ["a reply with an extra field", digestReply(chain, chain, null, chain)],
    ["a non-numeric capacity", digestReply(chain, chain, ["1", false])],
    ["a digest that is too short", digestReply("0123456789abcde", null, null)],
    ["an uppercase digest", digestReply(null, "0123456789ABCDEF", null)],
    ["an unknown membership request", memberRequest(2, null)],
    ["a membership request with an extra field", memberRequest(1, null, 0)],
    ["an invalid transfer target", memberRequest(1, "a b")],
    ["an empty transfer target", memberRequest(1, "")],
    ["changes that are not a list", memberRequest(0, "n4")],
    ["more changes than there can be members", memberRequest(0, many)],
    ["an unknown change", changed(7, "n4", url, "", false)],
    ["a change with a missing field", changed(0, "n4", url, "")],
    ["a change with an extra field", changed(0, "n4", url, "", false, 1)],
    ["an invalid member name", changed(3, "a/b", "", "", false)],
    ["a new member without a URL", changed(0, "n4", "", "", false)],
    ["a peer URL with a path", changed(0, "n4", "http://n4.test/raft", "", false)],
    ["a move to an invalid URL", changed(4, "n4", "n4.test:5001", "", false)],
    ["an invalid incarnation", changed(0, "n4", url, "a b", false)],
    ["a flag that is a number", changed(0, "n4", url, "", 1)],
    ["an unknown membership reply", memberReply(2, 0, 13)],
    ["an unknown result variant", memberReply(0, 2, 13)],
    ["a reply with a missing field", memberReply(0, 0)],
    ["a negative log index", memberReply(0, 0, [-1, 1])],
    ["a log position without a term", memberReply(0, 0, [13])],
    ["a negative term", memberReply(0, 0, [13, -1])],
    ["a refusal without a reason", memberReply(0, 1, 13)],
    ["an unknown reason for refusing a change", memberReply(0, 1, [6, 0, []])],
    ["an unknown problem with a change", memberReply(0, 1, [5, 8, []])],
    ["a problem with an invalid member name", memberReply(0, 1, [5, 0, ["a b"]])],
    ["an invalid transfer target", memberReply(1, 0, "")],
    ["an unknown transfer rejection", memberReply(1, 1, 3)],
  ])("are rejected: %s", (_what, decode) => {
    expect(decode).toThrow(MalformedError);
  });

  test("differ from valid ones only in the field under test", () => {
    expect(chunk(7, "s", 10, 8, key)()).toMatchObject({ offset: 8 });
    expect(indexed(1, 7, [0, "a.b"])()).toMatchObject({ leader: "a.b" });
    expect(digestRequest(7, 1, 2, key, 3, [0, chain, null])()).toMatchObject({ revision: 3 });
    expect(digestReply(null, chain, null)()).toMatchObject({ page: chain });
    expect(changed(3, "n4", "", "", false)().changes).toEqual([{ type: "remove", id: "n4" }]);
    expect(memberReply(0, 1, [5, 7, ["n4"]])().result).toMatchObject({ problem: "too_many" });
    expect(memberReply(1, 1, 2)().result).toBe("no_target");
  });
});
