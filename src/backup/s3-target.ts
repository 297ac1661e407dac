/** Backups in a bucket of S3, or of a server with the same API. */
import { createHash } from "node:crypto";
import http from "node:http";
import https from "node:https";
import type { Socket } from "node:net";
import { addAbortSignal, type Readable } from "node:stream";
import {
  AbortMultipartUploadCommand,
  type CompletedPart,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  PutObjectCommand,
  paginateListObjectsV2,
  S3Client,
  type S3ClientConfig,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import { type S3Settings, s3SettingsOf } from "./s3-settings.ts";
import { type BackupTarget, type StoredBackup, storedBackup } from "./target.ts";

/** Each part is in memory, and is hashed in one turn. There can be 10,000 parts. */
const PART_BYTES = 8 * 1024 * 1024;

/** A server that neither sends nor takes a byte for so long has failed. */
const SILENCE_MS = 60_000;

/** Opens `s3://bucket/prefix?endpoint=url`. Throws StartError. */
export function openS3(text: string, silenceMs = SILENCE_MS): BackupTarget {
  return new S3Target(s3SettingsOf(text), silenceMs);
}

class S3Target implements BackupTarget {
  readonly text: string;
  readonly #settings: S3Settings;
  readonly #silenceMs: number;
  #region: string;

  constructor(settings: S3Settings, silenceMs: number) {
    this.text = `s3://${settings.bucket}/${settings.prefix}`.slice(0, -1);
    this.#settings = settings;
    this.#silenceMs = silenceMs;
    this.#region = settings.region;
  }

  async list(): Promise<readonly StoredBackup[]> {
    try {
      return await this.#list();
    } catch (error) {
      // MinIO and Garage name their region in the error, where Amazon redirects.
      const { Region: region } = error as { readonly Region?: unknown };
      if (typeof region !== "string" || region === "" || region === this.#region) throw error;
      this.#region = region;
      return this.#list();
    }
  }

  async write(name: string, source: Readable, signal: AbortSignal): Promise<void> {
    const parts = partsOf(addAbortSignal(signal, source));
    const upload = { client: this.#client(), object: this.#object(name), abortSignal: signal };
    try {
      const first = await parts.next();
      if (first.done !== true) return await putParts(upload, first.value, parts);
      const put = new PutObjectCommand({ ...upload.object, ...bodyOf(first.value) });
      await upload.client.send(put, { abortSignal: signal });
    } catch (error) {
      source.destroy();
      throw signal.aborted ? signal.reason : error;
    }
  }

  async read(name: string): Promise<Readable> {
    const { Body } = await this.#client().send(new GetObjectCommand(this.#object(name)));
    return Body as Readable;
  }

  async remove(name: string): Promise<void> {
    await this.#client().send(new DeleteObjectCommand(this.#object(name)));
  }

  async #list(): Promise<readonly StoredBackup[]> {
    const { bucket: Bucket, prefix: Prefix } = this.#settings;
    const query = { Bucket, Prefix, Delimiter: "/" };
    const found: StoredBackup[] = [];
    for await (const page of paginateListObjectsV2({ client: this.#client() }, query)) {
      for (const { Key = "", Size = 0 } of page.Contents ?? []) {
        const stored = storedBackup(Key.slice(Prefix.length), Size);
        if (stored !== null) found.push(stored);
      }
    }
    return found;
  }

  #object(name: string): Upload["object"] {
    return { Bucket: this.#settings.bucket, Key: this.#settings.prefix + name };
  }

  /** Each operation has its own client, which reads the credentials again. */
  #client(): S3Client {
    const { endpoint, attemptsMax } = this.#settings;
    const config: S3ClientConfig & { readonly ignoreCache: boolean } = {
      ...(endpoint !== null && { endpoint, forcePathStyle: true }),
      region: this.#region,
      followRegionRedirects: true,
      maxAttempts: attemptsMax,
      ignoreCache: true,
      // Many other servers do not know the newer checksums. All know Content-MD5.
      requestChecksumCalculation: "WHEN_REQUIRED",
      responseChecksumValidation: "WHEN_REQUIRED",
      requestHandler: {
        socketTimeout: this.#silenceMs,
        httpAgent: withTimeout(new http.Agent(), this.#silenceMs),
        httpsAgent: withTimeout(new https.Agent(), this.#silenceMs),
      },
    };
    return new S3Client(config);
  }
}

/** The SDK's timeouts do not cover the body of a response that begins promptly. */
function withTimeout<Agent extends http.Agent>(agent: Agent, silenceMs: number): Agent {
  const connect = agent.createConnection.bind(agent);
  agent.createConnection = (...args) => {
    const socket = connect(...args) as Socket;
    return socket.setTimeout(silenceMs, () => {
      const error = new Error(`the server did not respond for ${silenceMs / 1_000} s`);
      socket.destroy(Object.assign(error, { code: "ETIMEDOUT" }));
    });
  };
  return agent;
}

/** Yields full parts, and returns the rest, which may be empty. */
async function* partsOf(source: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer, Buffer> {
  let pieces: Uint8Array[] = [];
  let bytes = 0;
  for await (const piece of source) {
    pieces.push(piece);
    bytes += piece.length;
    // Cloudflare's R2 requires parts of equal size.
    for (; bytes >= PART_BYTES; bytes -= PART_BYTES) {
      const joined = Buffer.concat(pieces);
      pieces = [joined.subarray(PART_BYTES)];
      yield joined.subarray(0, PART_BYTES);
    }
  }
  return Buffer.concat(pieces);
}

interface Upload {
  readonly client: S3Client;
  readonly object: { readonly Bucket: string; readonly Key: string };
  readonly abortSignal: AbortSignal;
}

async function putParts(
  { client, object, abortSignal }: Upload,
  first: Buffer,
  others: AsyncIterator<Buffer, Buffer>,
): Promise<void> {
  const { UploadId } = await client.send(new CreateMultipartUploadCommand(object), { abortSignal });
  const upload = { ...object, UploadId };
  const Parts: CompletedPart[] = [];
  const put = async (bytes: Buffer) => {
    const PartNumber = Parts.length + 1;
    const command = new UploadPartCommand({ ...upload, PartNumber, ...bodyOf(bytes) });
    const { ETag } = await client.send(command, { abortSignal });
    Parts.push({ PartNumber, ETag });
  };
  try {
    await put(first);
    for (let isLast = false; !isLast; ) {
      const { value, done = false } = await others.next();
      if (value.length > 0) await put(value);
      isLast = done;
    }
    const complete = new CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } });
    await client.send(complete, { abortSignal });
  } catch (error) {
    // The policy may not allow this, and the first error says what is wrong.
    client.send(new AbortMultipartUploadCommand(upload)).catch(() => {});
    throw error;
  }
}

function bodyOf(Body: Buffer): { readonly Body: Buffer; readonly ContentMD5: string } {
  return { Body, ContentMD5: createHash("md5").update(Body).digest("base64") };
}
