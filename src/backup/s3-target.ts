/** Backups in a bucket of S3, or of a server with the same API. */
import http from "node:http";
import https from "node:https";
import type { Socket } from "node:net";
import type { Readable } from "node:stream";
import {
  DeleteObjectCommand,
  GetObjectCommand,
  paginateListObjectsV2,
  S3Client,
  type S3ClientConfig,
} from "@aws-sdk/client-s3";
import { download } from "./s3-download.ts";
import { type S3Settings, s3SettingsOf } from "./s3-settings.ts";
import { upload } from "./s3-upload.ts";
import { type BackupTarget, type StoredBackup, parseBackupName } from "./target.ts";

/** A request fails if its socket is idle for this long. */
const IDLE_TIMEOUT_MS = 60_000;

const REGION_DEFAULT = "us-east-1";

type File = Pick<StoredBackup, "name" | "bytes">;

/** Opens `s3://bucket/prefix?endpoint=url`. Throws OperatorError. */
export function openS3(text: string, idleTimeoutMs = IDLE_TIMEOUT_MS): BackupTarget {
  return new S3Target(s3SettingsOf(text), idleTimeoutMs);
}

class S3Target implements BackupTarget {
  readonly text: string;
  readonly #settings: S3Settings;
  readonly #idleTimeoutMs: number;
  #region: string | null;

  constructor(settings: S3Settings, idleTimeoutMs: number) {
    this.text = `s3://${settings.bucket}/${settings.prefix}`.slice(0, -1);
    this.#settings = settings;
    this.#idleTimeoutMs = idleTimeoutMs;
    this.#region = settings.region;
  }

  async list(): Promise<readonly StoredBackup[]> {
    const files = await this.#list("", "");
    return files.flatMap(({ name, bytes }) => parseBackupName(name, bytes) ?? []);
  }

  async names(folder: string, after: string): Promise<readonly string[]> {
    return (await this.#list(`${folder}/`, after)).map(({ name }) => name);
  }

  write(name: string, source: Readable, signal: AbortSignal): Promise<void> {
    return upload(this.#client(), { ...this.#object(name), Body: source }, signal);
  }

  read(name: string): Promise<Readable> {
    return download((range) => {
      return this.#client().send(new GetObjectCommand({ ...this.#object(name), ...range }));
    }, this.#settings.attemptsMax);
  }

  async remove(name: string): Promise<void> {
    await this.#client().send(new DeleteObjectCommand(this.#object(name)));
  }

  async #list(folder: string, after: string): Promise<readonly File[]> {
    try {
      return await this.#listPages(folder, after);
    } catch (error) {
      // MinIO and Garage report their region in an error, whereas Amazon S3 redirects.
      const { Region: region } = error as { readonly Region?: unknown };
      if (typeof region !== "string" || region === "" || region === this.#region) throw error;
      this.#region = region;
      return this.#listPages(folder, after);
    }
  }

  async #listPages(folder: string, after: string): Promise<readonly File[]> {
    const { Bucket, Key: Prefix } = this.#object(folder);
    const query = { Bucket, Prefix, Delimiter: "/", ...(after && { StartAfter: Prefix + after }) };
    const found: File[] = [];
    for await (const page of paginateListObjectsV2({ client: this.#client() }, query)) {
      for (const { Key = "", Size = 0 } of page.Contents ?? []) {
        found.push({ name: Key.slice(Prefix.length), bytes: Size });
      }
    }
    return found;
  }

  #object(name: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#settings.bucket, Key: this.#settings.prefix + name };
  }

  /** Each operation has its own client, which reads the credentials again. */
  #client(): S3Client {
    const { endpoint, attemptsMax } = this.#settings;
    const config: S3ClientConfig & { readonly ignoreCache: boolean } = {
      ...(endpoint !== null && { endpoint, forcePathStyle: true }),
      region: this.#region ?? configuredRegion,
      followRegionRedirects: true,
      maxAttempts: attemptsMax,
      ignoreCache: true,
      // Many S3-compatible servers lack the newer checksums, but all support Content-MD5.
      requestChecksumCalculation: "WHEN_REQUIRED",
      responseChecksumValidation: "WHEN_REQUIRED",
      requestHandler: {
        socketTimeout: this.#idleTimeoutMs,
        httpAgent: withTimeout(new http.Agent(), this.#idleTimeoutMs),
        httpsAgent: withTimeout(new https.Agent(), this.#idleTimeoutMs),
      },
    };
    return new S3Client(config);
  }
}

/** The region of the profile in `~/.aws/config` or the credentials file, as the SDK finds it. */
function configuredRegion(): Promise<string> {
  return new S3Client().config.region().catch(() => REGION_DEFAULT);
}

/** Sets a socket timeout, because the SDK's timeouts do not cover the response body. */
function withTimeout<Agent extends http.Agent>(agent: Agent, idleTimeoutMs: number): Agent {
  const connect = agent.createConnection.bind(agent);
  agent.createConnection = (...args) => {
    const socket = connect(...args) as Socket;
    return socket.setTimeout(idleTimeoutMs, () => {
      const error = new Error(`the server did not respond for ${idleTimeoutMs / 1_000} s`);
      socket.destroy(Object.assign(error, { code: "ETIMEDOUT" }));
    });
  };
  return agent;
}
