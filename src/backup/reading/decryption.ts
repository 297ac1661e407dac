/** Decrypts backups and archives that are in the age format. */
import type { Readable } from "node:stream";
import type { Decrypter } from "age-encryption";
import { Meta } from "../../etcd/files/bolt-format.ts";
import { MalformedError } from "../../lib/bytes.ts";
import { bufferOf } from "../../lib/buffer.nodejs.ts";
import { readFileBytes } from "../../lib/read-input.nodejs.ts";
import { decodeText } from "../../lib/text.nodejs.ts";
import { OperatorError } from "../../lib/operator-error.ts";

const AGE_HEADER = "age-encryption.org/";
const AGE_ARMOR = "-----BEGIN AGE ENCRYPTED FILE-----";

/** A file is encrypted, and no secret key for it was given. */
export class MissingKeyError extends OperatorError {}

export interface Plaintext {
  /** The first bytes, which tell the kind of file. */
  readonly start: Buffer;
  /** All bytes. Throws MalformedError if they cannot be authenticated. */
  readonly pieces: AsyncIterable<Buffer>;
  readonly isEncrypted: boolean;
}

export interface KeyOptions {
  /** A file with secret keys of age, for encrypted backups. */
  readonly identityFile?: string | undefined;
  /** The keys of `identityFile`, for a caller that reads more than once. */
  readonly identities?: Identities;
  /** How the caller's flags `to` and `identity` begin, for the advice in messages. */
  readonly flagPrefix?: string;
}

export function flagOf(name: "to" | "identity", { flagPrefix = "--" }: KeyOptions): string {
  return flagPrefix + name;
}

export function identitiesOf(options: KeyOptions): Identities {
  return options.identities ?? new Identities(options.identityFile, flagOf("identity", options));
}

/** The secret keys of an identity file. It is read once, as it may be a pipe. */
export class Identities {
  readonly #path: string | undefined;
  readonly #flag: string;
  #decrypter: Promise<Decrypter> | null = null;

  constructor(path: string | undefined, flag = "--identity") {
    this.#path = path;
    this.#flag = flag;
  }

  /** Decrypts the stream if it is encrypted. Rejects with OperatorError if no key fits. */
  async open(bytes: Readable, file: string): Promise<Plaintext> {
    const raw = await peek(bytes[Symbol.asyncIterator]());
    if (!raw.start.toString("latin1").startsWith(AGE_HEADER)) return { ...raw, isEncrypted: false };
    try {
      return { ...(await peek(this.#decrypt(raw.pieces, file))), isEncrypted: true };
    } catch (error) {
      bytes.destroy();
      throw error;
    }
  }

  async *#decrypt(pieces: AsyncIterable<Buffer>, file: string): AsyncGenerator<Buffer> {
    const path = this.#path;
    if (path === undefined) {
      throw new MissingKeyError(
        `${file} is encrypted: give its secret key with ${this.#flag} FILE`,
      );
    }
    const decrypter = await (this.#decrypter ??= readIdentities(path, this.#flag));
    let readError: Error | undefined;
    async function* source(): AsyncGenerator<Buffer> {
      try {
        yield* pieces;
      } catch (error) {
        readError = error as Error;
        throw error;
      }
    }
    try {
      const decrypted = await decrypter.decrypt(ReadableStream.from(source()));
      for await (const piece of decrypted) yield bufferOf(piece);
    } catch (cause) {
      if (readError !== undefined) throw readError;
      if ((cause as Error).message.startsWith("no identity matched")) {
        throw new MissingKeyError(`${file} is not encrypted to any key in ${path}`, { cause });
      }
      throw new MalformedError("it cannot be decrypted");
    }
  }
}

/** Reads a file as `age-keygen` writes it. Errors never repeat its contents. */
async function readIdentities(path: string, flag: string): Promise<Decrypter> {
  const lines = readIdentityFile(path, flag).split("\n");
  const decrypter = new (await import("age-encryption")).Decrypter();
  const keys = [...lines.map((line) => line.trim()).entries()].filter(([, line]) => {
    return line !== "" && !line.startsWith("#");
  });
  if (keys.length === 0) throw new OperatorError(`${path} contains no secret key`);
  for (const [at, key] of keys) {
    try {
      decrypter.addIdentity(key);
    } catch {
      throw new OperatorError(
        `line ${at + 1} of ${path} is not a secret key such as AGE-SECRET-KEY-1…`,
      );
    }
  }
  return decrypter;
}

function readIdentityFile(path: string, flag: string): string {
  if (/AGE-SECRET-KEY-\S{50}/i.test(path)) {
    throw new OperatorError(`${flag} needs a file that contains the secret key, not the key`);
  }
  try {
    const bytes = readFileBytes(path);
    if (![AGE_HEADER, AGE_ARMOR].some((start) => bytes.indexOf(start) === 0))
      return decodeText(bytes, path);
  } catch (cause) {
    throw new OperatorError((cause as Error).message, { cause });
  }
  throw new OperatorError(`${path} is itself encrypted: use ${flag} <(age --decrypt ${path})`);
}

/** Returns the first bytes of a stream, and an iterator over the whole stream. */
async function peek(rest: AsyncIterableIterator<Buffer>): Promise<Omit<Plaintext, "isEncrypted">> {
  let start = Buffer.alloc(0);
  while (start.length < Meta.end) {
    const next = await rest.next();
    if (next.done === true) break;
    start = Buffer.concat([start, next.value]);
  }
  async function* pieces() {
    try {
      yield start;
      yield* rest;
    } finally {
      await rest.return?.();
    }
  }
  return { start, pieces: pieces() };
}
