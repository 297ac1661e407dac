/** Wraps the bytes in a Buffer without copying them, unlike `Buffer.from(bytes)`. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
