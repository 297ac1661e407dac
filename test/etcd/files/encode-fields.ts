/** Encodes protobuf messages that have no schema. */
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

/** A field number, and a number, bytes or a byte string. */
type Field = readonly [field: number, value: number | bigint | Uint8Array | string];

/** Omits zeros and empty strings, as proto3 does. Empty bytes are kept: they may be a message. */
export function encodeFields(fields: readonly Field[]): Uint8Array {
  const out = new BinaryWriter();
  for (const [field, value] of fields) {
    if (value === 0 || value === "") continue;
    const content = typeof value === "string" ? Buffer.from(value, "latin1") : value;
    if (typeof content === "object") out.tag(field, WireType.LengthDelimited).bytes(content);
    else out.tag(field, WireType.Varint).uint64(content);
  }
  return out.finish();
}
