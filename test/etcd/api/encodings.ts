/** Runs a response's incremental encoding to completion. */
import type { Encoding } from "../../../src/etcd/api/encoding.ts";
import { runToCompletion } from "../../../src/core/kv/mvcc/range.ts";

export function piecesOfEncoding(encoding: Encoding): Uint8Array[] {
  const body = runToCompletion(encoding);
  if (body instanceof Uint8Array) return [body];
  const pieces = [...body.pieces()] as Uint8Array[];
  const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
  if (length !== body.length) throw new Error(`${body.length} bytes announced, ${length} produced`);
  return pieces;
}

export function bytesOfEncoding(encoding: Encoding): Uint8Array {
  return Buffer.concat(piecesOfEncoding(encoding));
}
