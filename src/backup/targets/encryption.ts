/** Encrypts backups and archives in the age format (https://age-encryption.org/v1). */
import { hash } from "node:crypto";
import { Readable } from "node:stream";
import { Encrypter } from "age-encryption";
import { OperatorError } from "../../lib/operator-error.ts";
import type { BackupTarget } from "./target.ts";

/** The age format adds a tag to each chunk of the payload. */
const CHUNK = { bytes: 64 * 1024, tagBytes: 16 };

/** Returns a target that encrypts all that is written to it. Rejects with OperatorError. */
export async function encryptedTarget(
  target: BackupTarget,
  recipients: readonly string[],
): Promise<BackupTarget> {
  const encrypter = new Encrypter();
  let emptyBytes: number;
  try {
    for (const recipient of recipients) encrypter.addRecipient(recipient);
    emptyBytes = (await encrypter.encrypt("")).length;
  } catch {
    // The library's message repeats the value, which may be a secret key.
    throw new OperatorError(
      "--backup-recipient needs public keys of age, which start with age1: " +
        "`age-keygen -y FILE` prints them",
    );
  }
  return {
    text: target.text,
    recipients: hash("sha256", [...new Set(recipients)].sort().join()).slice(0, 8),
    storedBytes: (bytes) =>
      emptyBytes + bytes + CHUNK.tagBytes * Math.max(0, Math.ceil(bytes / CHUNK.bytes) - 1),
    list: () => target.list(),
    names: (folder, after) => target.names(folder, after),
    sizes: (folder, after) => target.sizes(folder, after),
    storedAt: (name) => target.storedAt(name),
    read: (name) => target.read(name),
    remove: (name) => target.remove(name),
    async write(name, source, signal) {
      const encrypted = await encrypter.encrypt(ReadableStream.from<Uint8Array>(source));
      return target.write(name, Readable.from(encrypted, { objectMode: false }), signal);
    },
  };
}
