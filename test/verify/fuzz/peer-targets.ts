/** Fuzz targets for the peer protocol: messages, calls, entries and configurations. */
import * as fc from "fast-check";
import { Packr } from "msgpackr";
import { assert } from "../../../src/lib/assert.ts";
import { crc32c } from "../../../src/lib/crc32c.ts";
import {
  decodeEntry,
  ENTRY_HEADER_BYTES,
  type EntryKind,
  makeEntry,
} from "../../../src/core/raft/entry.ts";
import {
  configurationOf,
  decodeConfiguration,
  encodeConfiguration,
} from "../../../src/core/raft/membership.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import type { ClusterTime, Index, NodeId, Term } from "../../../src/core/raft/types.ts";
import { decodeMessages, encodeMessages } from "../../../src/net/peer/wire/codec.ts";
import { ALL_CALLS } from "../../../src/net/peer/wire/peer-calls.ts";
import { message, n1, n2, withValidChecksum } from "../../net/peer/arbitrary.ts";
import { CALL_EXAMPLES } from "../../net/peer/call-examples.ts";
import type { Mutator } from "./mutator.ts";
import { assertSafeNumbers, assertSame, decoded, type Target } from "./target.ts";

const SEAL_BYTES = 6;
/** A separate instance that only gets copies, because it receives invalid input. */
const packr = new Packr({ useRecords: false });
const CORPUS_SEED = 1;
const term = 7 as Term;

/** One type of body: valid examples, its decoder and its encoder. */
interface Kind<T> {
  readonly name: string;
  readonly corpus: readonly Uint8Array[];
  readonly decode: (body: Uint8Array) => T;
  readonly encode: (value: T) => Uint8Array;
}

function target<T>({ name, corpus: shared, decode, encode }: Kind<T>): Target {
  const corpus = shared.map((body) => new Uint8Array(body));
  return {
    name,
    next(mutator) {
      const { random } = mutator;
      return damagedBody(mutator, random.pick(corpus), random.pick(corpus));
    },
    run(input) {
      const value = decoded(() => decode(input));
      if (value === null) return false;
      assertSafeNumbers(value);
      assertSame(decode(encode(value)), value, name);
      return true;
    },
  };
}

/** Mutates a body, either with a wrong checksum (transit damage) or a valid one (a bad sender). */
function damagedBody(mutator: Mutator, body: Uint8Array, other: Uint8Array): Uint8Array {
  const { random } = mutator;
  const kind = random.below(10);
  if (kind === 0) return mutator.bytes(body, other);
  const payload = body.subarray(SEAL_BYTES);
  if (kind < 5) return withValidChecksum(mutator.bytes(payload, other.subarray(SEAL_BYTES)));
  const tree = mutator.tree(packr.unpack(payload.slice()), (bytes) => damagedEntry(mutator, bytes));
  return withValidChecksum(new Uint8Array(packr.pack(tree)));
}

/** Mutates an entry, and usually repairs its checksum and length. */
export function damagedEntry(mutator: Mutator, bytes: Uint8Array): Uint8Array {
  const { random } = mutator;
  const kept = random.chance(50) ? Math.min(ENTRY_HEADER_BYTES, bytes.length) : 0;
  const rest = mutator.bytes(bytes.subarray(kept), bytes);
  const damaged = Uint8Array.from([...bytes.subarray(0, kept), ...rest]);
  if (damaged.length < ENTRY_HEADER_BYTES || random.chance(20)) return damaged;
  const view = new DataView(damaged.buffer);
  view.setUint32(4, damaged.length - ENTRY_HEADER_BYTES);
  view.setUint32(0, crc32c(damaged.subarray(4)));
  return damaged;
}

const configuration = encodeConfiguration(configurationOf({ voters: [n1, n2], outgoing: [n1] }));
const entries = ["noop", "command", "config"].map((kind, i) =>
  makeEntry({
    index: (i + 1) as Index,
    term,
    time: (i * 1000) as ClusterTime,
    kind: kind as EntryKind,
    data: kind === "noop" ? new Uint8Array() : configuration,
  }),
);
const sample = await fc.sample(fc.array(message, { minLength: 1, maxLength: 4 }), {
  seed: CORPUS_SEED,
  numRuns: 300,
});
const append: Message = {
  from: n1,
  to: n2,
  term,
  type: "append",
  prevIndex: 0 as Index,
  prevTerm: 0 as Term,
  entries,
  commit: 0 as Index,
};

const messages = target({
  name: "messages request",
  corpus: [
    ...sample.map(encodeMessages),
    ...Array.from({ length: 60 }, () => encodeMessages([append])),
  ],
  decode: (body) => {
    const found = decodeMessages(body, { from: n1, to: n2 });
    for (const m of found) {
      assert(m.from === n1 && m.to === n2, "the body overrode the sender or the receiver");
      if (m.type !== "append") continue;
      for (const { kind, data } of m.entries) if (kind === "config") decodeConfiguration(data);
    }
    return found;
  },
  encode: encodeMessages,
});

/** Truncates a report's fractions, so that the safe integer check also applies to reports. */
function wholeNumbersOf(report: unknown): unknown {
  return JSON.parse(JSON.stringify(report), (_key, value: unknown) => {
    return typeof value === "number" ? Math.min(Math.trunc(value), Number.MAX_SAFE_INTEGER) : value;
  });
}

const calls = ALL_CALLS.filter(([name]) => name !== "messages").flatMap(([name, call]) => {
  return (["request", "reply"] as const).map((part) => {
    const { encode, decode } = call[part];
    // Wrap the value in an array, because null means a rejected body.
    return target({
      name: `${name} ${part}`,
      corpus: CALL_EXAMPLES[name][part].map(encode),
      decode: (body) => [name === "report" ? wholeNumbersOf(decode(body)) : decode(body)],
      encode: ([value]) => encode(value),
    });
  });
});

export const peerTargets: readonly Target[] = [
  messages,
  ...calls,
  {
    name: "entry",
    next: (mutator) => damagedEntry(mutator, mutator.random.pick(entries).bytes),
    run(input) {
      const entry = decoded(() => decodeEntry(input));
      if (entry === null) return false;
      assertSafeNumbers(entry);
      assertSame(decodeEntry(makeEntry(entry).bytes), entry, "entry");
      return true;
    },
  },
  {
    name: "configuration",
    next: (mutator) => mutator.bytes(configuration, configuration),
    run(input) {
      const found = decoded(() => decodeConfiguration(input));
      if (found === null) return false;
      assert(found.voters.length > 0, "a configuration without voters");
      const members: readonly NodeId[] = [...found.voters, ...found.learners];
      assert(
        members.every((id) => /^[\w.-]{1,128}$/.test(id)),
        "not the name of a node",
      );
      assertSame(decodeConfiguration(encodeConfiguration(found)), found, "configuration");
      return true;
    },
  },
];
