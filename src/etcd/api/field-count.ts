/** Counts a request's fields before decoding, because a million would block the event loop. */
import { type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";

/** Far more than the largest transaction needs with the default settings. */
const FIELDS_MAX = 50_000;
/** Enough for a comparison, and an operation in each branch. */
const FIELDS_PER_OPERATION = 20;
/** The protobuf decoder's own nesting limit. */
const DEPTH_MAX = 100;

/** Returns the field limit for a value of `--max-txn-ops`. */
export function maxFieldCount(maxTxnOps = 0): number {
  return Math.max(FIELDS_MAX, FIELDS_PER_OPERATION * maxTxnOps);
}

/** Throws if the message has too many fields, including those of nested messages. */
export function checkFieldCount(schema: DescMessage, bytes: Uint8Array, fieldsMax: number): void {
  // A field takes at least one byte.
  if (bytes.length <= fieldsMax) return;
  const reader = new BinaryReader(bytes);
  let count = 0;
  const countIn = ({ fields }: DescMessage, end: number, depth: number): void => {
    if (depth > DEPTH_MAX) throw new Error(`it is nested more than ${DEPTH_MAX} deep`);
    while (reader.pos < end) {
      const [number, type] = reader.tag();
      const field = fields.find((each) => each.number === number);
      if (!matchesWireType(field, type)) throw new Error(`field ${number} has a wrong wire type`);
      const from = reader.pos;
      if (field?.message === undefined) reader.skip(type);
      else countIn(field.message, reader.uint32() + reader.pos, depth + 1);
      // A packed list can hold one number per byte.
      count += field?.fieldKind === "list" && isNumber(field) ? reader.pos - from : 1;
      if (count > fieldsMax) throw new Error(`it has more than ${fieldsMax} fields`);
    }
  };
  countIn(schema, bytes.length, 1);
}

/** The decoder follows the schema, so a wrong wire type could hide fields from the count. */
function matchesWireType(field: DescField | undefined, type: WireType): boolean {
  if (field === undefined) return type !== WireType.StartGroup;
  if (type === WireType.Varint) return isNumber(field);
  return type === WireType.LengthDelimited && (!isNumber(field) || field.fieldKind === "list");
}

/** All numbers in etcd's API are varints. */
function isNumber({ message, scalar }: DescField): boolean {
  return message === undefined && scalar !== ScalarType.BYTES && scalar !== ScalarType.STRING;
}
