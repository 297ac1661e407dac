/** Converts an encoded response to JSON piece by piece, by the JSON mapping of protobuf. */
import { type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";
import { BinaryReader } from "@bufbuild/protobuf/wire";
import { AssertionError, must } from "../../lib/assert.ts";
import { bufferOf } from "../../lib/buffer.nodejs.ts";

/** A message whose closing brace is not written yet. */
interface OpenMessage {
  readonly schema: DescMessage;
  /** The offset at which the message ends. */
  readonly end: number;
  /** The field that was written last. */
  last: DescField | null;
}

/** Requires that list items are adjacent in the input, and that no other field is repeated. */
export class JsonEncoder {
  readonly #open: OpenMessage[];
  #offset = 0;
  #text = "{";

  constructor(schema: DescMessage, length: number) {
    this.#open = [{ schema, end: length, last: null }];
    this.#closeAt(0);
  }

  get isComplete(): boolean {
    return this.#open.length === 0;
  }

  /** Returns the JSON for the next piece, which must end on a field boundary at any depth. */
  push(piece: Uint8Array): string {
    const reader = new BinaryReader(piece);
    while (reader.pos < piece.length) {
      const open = must(this.#open.at(-1), "the response exceeds its declared length");
      const [number] = reader.tag();
      const field = must(
        open.schema.fields.find((each) => each.number === number),
        "the response has an unknown field",
      );
      this.#text += separator(field, open.last);
      open.last = field;
      if (field.message === undefined) this.#text += scalarOf(field, reader);
      else {
        const length = reader.uint32();
        this.#open.push({
          schema: field.message,
          end: this.#offset + reader.pos + length,
          last: null,
        });
        this.#text += "{";
      }
      this.#closeAt(this.#offset + reader.pos);
    }
    this.#offset += piece.length;
    const text = this.#text;
    this.#text = "";
    return text;
  }

  #closeAt(offset: number): void {
    while (this.#open.at(-1)?.end === offset) {
      this.#text += this.#open.pop()?.last?.fieldKind === "list" ? "]}" : "}";
    }
  }
}

/** The text between the value of the last field and the value of this one. */
function separator(field: DescField, last: DescField | null): string {
  if (field === last) return ",";
  const name = field.fieldKind === "list" ? `"${field.name}":[` : `"${field.name}":`;
  if (last === null) return name;
  return last.fieldKind === "list" ? `],${name}` : `,${name}`;
}

function scalarOf(field: DescField, reader: BinaryReader): string {
  if (field.enum !== undefined) {
    const number = reader.int32();
    return JSON.stringify(field.enum.value[number]?.name ?? number);
  }
  const type = field.scalar;
  if (type === ScalarType.INT64) return `"${reader.int64()}"`;
  if (type === ScalarType.UINT64) return `"${reader.uint64()}"`;
  if (type === ScalarType.UINT32) return String(reader.uint32());
  if (type === ScalarType.BOOL) return String(reader.bool());
  if (type !== ScalarType.BYTES && type !== ScalarType.STRING) {
    throw new AssertionError(`field ${field.name} has no JSON mapping`);
  }
  const bytes = bufferOf(reader.bytes());
  return type === ScalarType.STRING
    ? JSON.stringify(bytes.toString())
    : `"${bytes.toString("base64")}"`;
}
