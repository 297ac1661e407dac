/** The basic codecs for the bodies of peer requests and replies. See lib/codec.ts. */
import { assert } from "../../../lib/assert.ts";
import { MalformedError } from "../../../lib/bytes.ts";
import { checked, type Codec, combinators } from "../../../lib/codec.ts";
import { type Index, isNodeId, type NodeId, type Term } from "../../../core/raft/types.ts";
import {
  type MsgpackReader,
  type Packable,
  encodeWithChecksum,
  decodeWithChecksum,
} from "./msgpack.ts";

/** Writes and reads elements of a msgpack array. */
export type WireCodec<Value> = Codec<Value, Packable[], MsgpackReader>;

function single<Value extends Packable>(
  decode: (source: MsgpackReader) => Value,
): WireCodec<Value> {
  return { encode: (out, value) => void out.push(value), decode };
}

export const uint = single((source) => source.uint());
export const bool = single((source) => source.bool());
export const text = single((source) => source.text());
/** Shares the memory of the body. */
export const sharedBytes = single((source) => source.bin());
export const copiedBytes = single<Uint8Array>((source) => source.bin().slice());

export const { fields, oneOf, variants, either } = combinators(uint);

export const index = uint as WireCodec<Index>;
export const term = uint as WireCodec<Term>;
export const nodeId = checked(text, isNodeId, "not the name of a node") as WireCodec<NodeId>;

/** An array with the elements that `inner` writes. */
export function tuple<Value>(inner: WireCodec<Value>): WireCodec<Value> {
  return {
    encode(out, value) {
      const elements: Packable[] = [];
      inner.encode(elements, value);
      out.push(elements);
    },
    decode(source) {
      const outer = source.enter();
      const value = inner.decode(source);
      source.leave(outer);
      return value;
    },
  };
}

/** An array of at most `countMax` items, of one element each. */
export function list<Item>(item: WireCodec<Item>, countMax: number): WireCodec<readonly Item[]> {
  return tuple({
    encode(out, items) {
      assert(items.length <= countMax, "too many items");
      for (const each of items) item.encode(out, each);
    },
    decode(source) {
      if (source.left > countMax) throw new MalformedError("too many items");
      const items: Item[] = [];
      while (source.left > 0) items.push(item.decode(source));
      return items;
    },
  });
}

export function nullable<Value>(item: WireCodec<Value>): WireCodec<Value | null> {
  return {
    encode: (out, value) => (value === null ? void out.push(null) : item.encode(out, value)),
    decode: (source) => (source.takeNil() ? null : item.decode(source)),
  };
}

/** An optional last element of a tuple. */
export function optionalLast<Value>(item: WireCodec<Value>): WireCodec<Value | undefined> {
  return {
    encode: (out, value) => (value === undefined ? undefined : item.encode(out, value)),
    decode: (source) => (source.left > 0 ? item.decode(source) : undefined),
  };
}

/** A whole body: one element, sealed with a checksum. */
export interface ChecksummedCodec<Value> {
  readonly encode: (value: Value) => Uint8Array;
  /** Throws MalformedError. */
  readonly decode: (body: Uint8Array) => Value;
}

export function checksummed<Value>(codec: WireCodec<Value>): ChecksummedCodec<Value> {
  return {
    encode(value) {
      const out: Packable[] = [];
      codec.encode(out, value);
      return encodeWithChecksum(out[0] ?? null);
    },
    decode(body) {
      const source = decodeWithChecksum(body);
      const value = codec.decode(source);
      source.end();
      return value;
    },
  };
}
