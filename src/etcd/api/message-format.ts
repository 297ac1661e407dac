/** The representation of messages on a transport. */
import { type DescMessage, fromBinary } from "@bufbuild/protobuf";
import { Code, RpcError } from "../../net/grpc/status.ts";
import type { LargeBody } from "../../net/request/response-stream.ts";
import { checkFieldCount } from "./field-count.ts";

export interface MessageFormat {
  /** Throws RpcError. */
  decode(schema: DescMessage, bytes: Uint8Array): unknown;
  /** Converts the large response of a unary call from protobuf. */
  convert(schema: DescMessage, body: LargeBody): LargeBody;
}

export function protobufFormat(fieldsMax: number): MessageFormat {
  return {
    decode(schema, bytes) {
      try {
        checkFieldCount(schema, bytes, fieldsMax);
        // Retained unknown fields would use a hundred times their encoded size.
        return fromBinary(schema, bytes, { readUnknownFields: false });
      } catch (error) {
        const text = error instanceof Error ? error.message : String(error);
        throw new RpcError(Code.internal, `grpc: error unmarshalling request: ${text}`);
      }
    },
    convert: (_schema, body) => body,
  };
}
