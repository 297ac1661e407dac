/** Builds a message for any schema, so that new methods are covered automatically. */
import { create, type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";

export interface Values {
  bytes(field: DescField): Uint8Array;
  text(field: DescField): string;
  /** Also for booleans and enums. */
  number(field: DescField): number;
  /** The length of a list. */
  count(field: DescField): number;
  /** Chooses the field of a oneof to set. Default: the first. */
  choice?(fields: readonly DescField[]): DescField;
}

const DEPTH_MAX = 3;

export function messageOf(schema: DescMessage, values: Values, depth = 0) {
  const message = {};
  const chosen = schema.oneofs.map(({ fields }) => values.choice?.(fields) ?? fields[0]);
  for (const field of schema.fields) {
    const { localName, oneof } = field;
    if ((field.message && depth === DEPTH_MAX) || (oneof && !chosen.includes(field))) continue;
    const one = () =>
      field.message ? messageOf(field.message, values, depth + 1) : scalarOf(field, values);
    const value =
      field.fieldKind === "list" ? Array.from({ length: values.count(field) }, one) : one();
    if (oneof === undefined) message[localName] = value;
    else message[oneof.localName] = { case: localName, value };
  }
  return create(schema, message);
}

function scalarOf(field: DescField, values: Values): unknown {
  const { scalar } = field;
  if (scalar === ScalarType.BYTES) return values.bytes(field);
  if (scalar === ScalarType.STRING) return values.text(field);
  const number = values.number(field);
  if (scalar === ScalarType.BOOL) return number !== 0;
  return scalar === ScalarType.INT64 || scalar === ScalarType.UINT64 ? BigInt(number) : number;
}
