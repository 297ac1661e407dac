/**
 * Combinators that describe a format once, for both writing and reading. A medium, such as plain
 * bytes or msgpack, supplies the codecs of single values, and `combinators` builds on them.
 */
import { assert } from "./assert.ts";
import {
  type ByteReader,
  type ByteWriter,
  MalformedError,
  NewerFormatError,
  type Uint64,
} from "./bytes.ts";

export interface Codec<Value, Out, In> {
  encode(this: void, out: Out, value: Value): void;
  /** Throws MalformedError. */
  decode(this: void, source: In): Value;
}

export type ValueOf<C> = C extends { decode(...input: never): infer Value } ? Value : never;
type Fields<Shape> = { readonly [Name in keyof Shape]: ValueOf<Shape[Name]> };
type Variants<Table> = {
  [Type in keyof Table]: { readonly type: Type } & ValueOf<Table[Type]>;
}[keyof Table];

/** `tag` encodes the index that identifies an enum value or a union variant. */
export function combinators<Out, In>(tag: Codec<number, Out, In>) {
  type Of<Value> = Codec<Value, Out, In>;

  /** Encodes an object as its fields, in the order of `shape`. */
  function fields<Shape extends Record<string, Of<unknown>>>(shape: Shape): Of<Fields<Shape>> {
    const parts = Object.entries(shape).map(([name, codec]) => ({ name, codec }));
    return {
      encode(out, value) {
        for (const { name, codec } of parts) codec.encode(out, value[name]);
      },
      decode(source) {
        const value: Record<string, unknown> = {};
        for (const { name, codec } of parts) value[name] = codec.decode(source);
        return value as Fields<Shape>;
      },
    };
  }

  /**
   * Encodes an enum as its index, so append new values. `what` describes an unknown one in errors.
   */
  const oneOf = <const Item>(items: readonly Item[], what = "enum value"): Of<Item> => ({
    encode(out, item) {
      const at = items.indexOf(item);
      assert(at >= 0, "the value is not in the enum");
      tag.encode(out, at);
    },
    decode(source) {
      const at = tag.decode(source);
      if (at >= items.length) throw new NewerFormatError(`${what} ${at}`);
      return items[at] as Item;
    },
  });

  /** Encodes a tagged union as the index of its `type`, then its fields. Append new types. */
  function variants<Table extends Record<string, Of<object>>>(table: Table): Of<Variants<Table>> {
    const types = oneOf(Object.keys(table));
    return {
      encode(out, value) {
        types.encode(out, value.type as string);
        table[value.type]?.encode(out, value);
      },
      decode(source) {
        const type = types.decode(source);
        const value = table[type]?.decode(source) as { type?: string };
        value.type = type;
        return value as Variants<Table>;
      },
    };
  }

  /** Encodes an untagged union as 0 or 1, followed by the first or the second form. */
  function either<A, B>(first: Of<A>, second: Of<B>, isSecond: (value: A | B) => boolean) {
    const forms = oneOf<Of<A | B>>([first, second]);
    const codec: Of<A | B> = {
      encode(out, value) {
        const form: Of<A | B> = isSecond(value) ? second : first;
        forms.encode(out, form);
        form.encode(out, value);
      },
      decode: (source) => forms.decode(source).decode(source),
    };
    return codec;
  }

  return { fields, oneOf, variants, either };
}

/** An object with the fields of `first`, followed by those of `second`. */
export function merged<A extends object, B, Out, In>(
  first: Codec<A, Out, In>,
  second: Codec<B, Out, In>,
): Codec<A & B, Out, In> {
  return {
    encode(out, value) {
      first.encode(out, value);
      second.encode(out, value);
    },
    decode: (source) => Object.assign(first.decode(source), second.decode(source)),
  };
}

/** A value that is stored in another form. `read` may throw MalformedError. */
export function mapped<Stored, Value, Out, In>(
  codec: Codec<Stored, Out, In>,
  write: (value: Value) => NoInfer<Stored>,
  read: (stored: Stored) => Value,
): Codec<Value, Out, In> {
  return {
    encode: (out, value) => codec.encode(out, write(value)),
    decode: (source) => read(codec.decode(source)),
  };
}

/** A recursive format. Decoding fails beyond `depthMax` levels. */
export function recursive<Value, Out, In>(
  depthMax: number,
  make: (nested: Codec<Value, Out, In>) => Codec<Value, Out, In>,
): Codec<Value, Out, In> {
  let depth = 0;
  const codec = make({
    encode: (out, value) => codec.encode(out, value),
    decode(source) {
      if (depth === depthMax) throw new MalformedError("parts are nested too deeply");
      depth += 1;
      try {
        return codec.decode(source);
      } finally {
        depth -= 1;
      }
    },
  });
  return codec;
}

/** Validates decoded values. An invalid one throws MalformedError with the message `problem`. */
export function checked<Value, Out, In>(
  codec: Codec<Value, Out, In>,
  isValid: (value: NoInfer<Value>) => boolean,
  problem: string,
): Codec<Value, Out, In> {
  return {
    encode: (out, value) => codec.encode(out, value),
    decode(source) {
      const value = codec.decode(source);
      if (!isValid(value)) throw new MalformedError(problem);
      return value;
    },
  };
}

/**
 * The codecs and combinators for plain bytes.
 *
 * ```
 * number, uint64 = varint            bytes, text = length (varint), bytes
 * flag   = 0 or 1 (u8)               maybe = 0 (u8), or 1 and the value
 * list   = count (varint), items     the tag of `oneOf` and `variants` = u8
 * ```
 */
export function byteCodecs<Out extends ByteWriter>() {
  type Of<Value> = Codec<Value, Out, ByteReader>;
  const all = combinators<Out, ByteReader>({
    encode: (out, value) => out.u8(value),
    decode: (source) => source.u8(),
  });
  const flag = all.oneOf<boolean>([false, true]);
  const number: Of<number> = {
    encode: (out, value) => out.varint(value),
    decode: (source) => source.varint(),
  };
  const uint64: Of<Uint64> = {
    encode: (out, value) => out.varint64(value),
    decode: (source) => source.varint64(),
  };
  const bytes: Of<Uint8Array> = {
    encode: (out, value) => out.sized(value),
    decode: (source) => source.sized(),
  };
  const text: Of<string> = {
    encode: (out, value) => out.sizedString(value),
    decode: (source) => source.sizedString(),
  };
  const maybe = <Value>(item: Of<Value>): Of<Value | null> => ({
    encode(out, value) {
      flag.encode(out, value !== null);
      if (value !== null) item.encode(out, value);
    },
    decode: (source) => (flag.decode(source) ? item.decode(source) : null),
  });
  const list = <Value>(item: Of<Value>): Of<readonly Value[]> => ({
    encode(out, values) {
      out.varint(values.length);
      for (const value of values) item.encode(out, value);
    },
    decode(source) {
      const count = source.varint();
      if (count > source.remaining) throw new MalformedError("a list is longer than its bytes");
      return Array.from({ length: count }, () => item.decode(source));
    },
  });
  return { ...all, flag, number, uint64, bytes, text, maybe, list };
}
