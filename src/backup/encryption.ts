/** Encrypts backups and archives in the age format (https://age-encryption.org/v1). */
import { Readable } from "node:stream";
import { Encrypter } from "age-encryption";
import { OperatorError } from "../lib/operator-error.ts";
import type { BackupTarget } from "./target.ts";

/** Returns a target that encrypts all that is written to it. Rejects with OperatorError. */
export async function encryptedTarget(
  target: BackupTarget,
  recipients: readonly string[],
): Promise<BackupTarget> {
  const encrypter = new Encrypter();
  try {
    for (const recipient of recipients) encrypter.addRecipient(recipient);
    await encrypter.encrypt("");
  } catch {
    // The library's message repeats the value, which may be a secret key.
    throw new OperatorError(
      "--backup-recipient needs public keys of age, which start with age1: " +
        "`age-keygen -y FILE` prints them",
    );
  }
  return {
    text: target.text,
    list: () => target.list(),
    names: (folder, after) => target.names(folder, after),
    read: (name) => target.read(name),
    remove: (name) => target.remove(name),
    async write(name, source, signal) {
      const encrypted = await encrypter.encrypt(ReadableStream.from<Uint8Array>(source));
      return target.write(name, Readable.from(encrypted, { objectMode: false }), signal);
    },
  };
}
