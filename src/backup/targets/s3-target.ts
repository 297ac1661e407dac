/** Backups in a bucket of S3, or of a server with the same API. */
import type { LookupFunction } from "node:net";
import type { Readable } from "node:stream";
import {
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListObjectsCommand,
  type ListObjectsOutput,
  paginateListObjectsV2,
  type _Object,
  S3Client,
  type S3ClientConfig,
  type S3ServiceException,
} from "@aws-sdk/client-s3";
import { S3Credentials } from "./s3-credentials.ts";
import { download } from "./s3-download.ts";
import { type S3Connection, s3ConnectionOf } from "./s3-connection.ts";
import { type S3Settings, s3SettingsOf } from "./s3-settings.ts";
import { upload } from "./s3-upload.ts";
import { type BackupTarget, type StoredBackup, parseBackupName } from "./target.ts";

/** A request fails if its socket is idle for this long. */
const IDLE_TIMEOUT_MS = 60_000;

const REGION_DEFAULT = "us-east-1";

type File = Pick<StoredBackup, "name" | "bytes">;

/** Opens `s3://bucket/prefix?endpoint=url`. Throws OperatorError. */
export function openS3(
  text: string,
  idleTimeoutMs = IDLE_TIMEOUT_MS,
  lookup?: LookupFunction,
): BackupTarget {
  return new S3Target(s3SettingsOf(text), () => s3ConnectionOf(idleTimeoutMs, lookup));
}

class S3Target implements BackupTarget {
  readonly text: string;
  readonly query: string;
  readonly recipients = "none";
  readonly #settings: S3Settings;
  readonly #connection: () => Promise<S3Connection>;
  readonly #credentials = new S3Credentials();
  /** The region of the bucket, once the server has named it. */
  #region: string | null = null;

  constructor(settings: S3Settings, connection: () => Promise<S3Connection>) {
    this.text = `s3://${settings.bucket}/${settings.prefix}`.slice(0, -1);
    this.query = settings.query;
    this.#settings = settings;
    this.#connection = connection;
  }

  storedBytes(bytes: number): number {
    return bytes;
  }

  async list(): Promise<readonly StoredBackup[]> {
    const files = await this.#list("", "");
    return files.flatMap(({ name, bytes }) => parseBackupName(name, bytes) ?? []);
  }

  async names(folder: string, after: string): Promise<readonly string[]> {
    return (await this.#list(`${folder}/`, after)).map(({ name }) => name);
  }

  async sizes(folder: string, after: string): Promise<ReadonlyMap<string, number>> {
    return new Map((await this.#list(`${folder}/`, after)).map(({ name, bytes }) => [name, bytes]));
  }

  async write(name: string, source: Readable, signal: AbortSignal): Promise<void> {
    return upload(await this.#client(), { ...this.#object(name), Body: source }, signal);
  }

  async storedAt(name: string): Promise<number | null> {
    const head = await (await this.#client()).send(new HeadObjectCommand(this.#object(name)));
    return head.LastModified?.getTime() ?? null;
  }

  read(name: string): Promise<Readable> {
    return download(async (range) => {
      return (await this.#client()).send(new GetObjectCommand({ ...this.#object(name), ...range }));
    }, this.#settings.attemptsMax);
  }

  async remove(name: string): Promise<void> {
    await (await this.#client()).send(new DeleteObjectCommand(this.#object(name)));
  }

  async #list(folder: string, after: string): Promise<readonly File[]> {
    const tried = this.#region;
    try {
      return await this.#listPages(folder, after);
    } catch (error) {
      // MinIO and Garage report their region in an error, whereas Amazon S3 redirects.
      const { Region: region } = error as { readonly Region?: unknown };
      if (typeof region !== "string" || region === "" || region === tried) throw error;
      this.#region = region;
      return this.#listPages(folder, after);
    }
  }

  async #listPages(folder: string, after: string): Promise<readonly File[]> {
    const { Bucket, Key: Prefix } = this.#object(folder);
    const [client, query] = [await this.#client(), { Bucket, Prefix, Delimiter: "/" }];
    const found: File[] = [];
    const add = (objects: readonly _Object[] = []): void => {
      for (const { Key = "", Size = 0 } of objects) {
        if (Key > Prefix + after) found.push({ name: Key.slice(Prefix.length), bytes: Size });
      }
    };
    let page: ListObjectsOutput = {};
    const start = after === "" ? {} : { StartAfter: Prefix + after };
    for await (page of paginateListObjectsV2({ client }, { ...query, ...start }))
      add(page.Contents);
    // Some servers know only the first version of the call, whose pages have no token.
    for (let last = ""; page.IsTruncated === true; add(page.Contents)) {
      const marker = page.NextMarker ?? page.Contents?.at(-1)?.Key ?? "";
      if (marker <= last)
        throw new Error("the server cuts off the listing, and cannot continue it");
      last = marker;
      page = await client.send(new ListObjectsCommand({ ...query, Marker: marker }));
    }
    return found;
  }

  #object(name: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#settings.bucket, Key: this.#settings.prefix + name };
  }

  /** Each operation has its own client, because an upload modifies it. */
  async #client(): Promise<S3Client> {
    const connection = await this.#connection();
    const { urlEndpoint, variableEndpoint, attemptsMax } = this.#settings;
    const configured = variableEndpoint ?? connection.profileEndpoint;
    const endpoint = urlEndpoint ?? (connection.ignoresConfiguredEndpoints ? null : configured);
    const region = this.#settings.region ?? (await configuredRegion());
    const config: S3ClientConfig = {
      ...(endpoint !== null && { endpoint, forcePathStyle: !connection.isVirtualHosted }),
      region,
      followRegionRedirects: true,
      maxAttempts: attemptsMax,
      // Many S3-compatible servers lack the newer checksums, but all support Content-MD5.
      requestChecksumCalculation: "WHEN_REQUIRED",
      responseChecksumValidation: "WHEN_REQUIRED",
      requestHandler: connection.requestHandler,
    };
    const client = new S3Client({
      ...config,
      region: async () => this.#region ?? region,
      // Credentials come from the configured region, which may be the only one with a route to STS.
      credentials: await this.#credentials.providerFor(config, connection.profiles),
    });
    this.#credentials.watch(client);
    this.#rememberRedirects(client);
    return client;
  }

  /** The SDK follows a redirect to the bucket's region, but only for one request. */
  #rememberRedirects(client: S3Client): void {
    client.middlewareStack.add(
      (next) => (args) =>
        next(args).catch((error: S3ServiceException) => {
          this.#region = error.$response?.headers["x-amz-bucket-region"] || this.#region;
          throw error;
        }),
      { step: "build" },
    );
  }
}

/** The region of the profile in `~/.aws/config` or the credentials file, as the SDK finds it. */
function configuredRegion(): Promise<string> {
  return new S3Client().config.region().catch(() => REGION_DEFAULT);
}
