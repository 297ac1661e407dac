/** Backups in S3: settings, and servers that fail or differ from Amazon's. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { openS3 } from "../../src/backup/s3-target.ts";
import { type BackupTarget, backupName } from "../../src/backup/target.ts";
import { StartError } from "../../src/process/lifetime.ts";
import { readBackup } from "../../src/backup/backup-file.ts";
import { temporaryFolder } from "../bootstrap/data-dirs.ts";

const LARGE = 8 * 1024 * 1024 + 1;
const EMPTY_LIST = "<ListBucketResult></ListBucketResult>";

let credentialsFile: string;

beforeEach(() => {
  for (const name of Object.keys(process.env).filter((each) => each.startsWith("AWS_"))) {
    vi.stubEnv(name, undefined);
  }
  credentialsFile = join(temporaryFolder(), "credentials");
  vi.stubEnv("AWS_SHARED_CREDENTIALS_FILE", credentialsFile);
  vi.stubEnv("AWS_CONFIG_FILE", `${credentialsFile}.config`);
  vi.stubEnv("AWS_EC2_METADATA_DISABLED", "true");
  vi.stubEnv("AWS_ACCESS_KEY_ID", "id");
  vi.stubEnv("AWS_SECRET_ACCESS_KEY", "secret");
});
afterEach(() => vi.unstubAllEnvs());

type Respond = (request: IncomingMessage, response: ServerResponse) => unknown;

/** Starts a server. `seen` has its requests, such as `PUT /bucket/key?partNumber=1`. */
async function serve(respond: Respond, silenceMs?: number) {
  const seen: string[] = [];
  const server = createServer((request, response) => {
    seen.push(`${request.method} ${request.url?.replace(/[?&]x-id=\w+/, "")}`);
    request.resume().on("end", () => respond(request, response));
  }).listen(0, "127.0.0.1");
  onTestFinished(() => {
    server.closeAllConnections();
    server.close();
  });
  await once(server, "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { seen, url, target: openS3(`s3://bucket/of?endpoint=${url}`, silenceMs) };
}

function write(target: BackupTarget, bytes: number): Promise<void> {
  return target.write("b", Readable.from([Buffer.alloc(bytes)]), new AbortController().signal);
}

/** Accepts a multipart upload, and responds to its completion with this body. */
function multipart(completion: string): Respond {
  return ({ method, url = "" }, response) => {
    if (method !== "POST") return response.setHeader("etag", '"tag"').end();
    if (url.includes("uploadId")) return response.end(completion);
    const result = "InitiateMultipartUploadResult";
    return response.end(`<${result}><UploadId>u</UploadId></${result}>`);
  };
}

test("a server that never responds is an error, so that the next try can come", async () => {
  vi.stubEnv("AWS_MAX_ATTEMPTS", "1");
  const { target } = await serve(() => {}, 200);
  await expect(target.list()).rejects.toThrow(/timed out|did not respond/);
  await expect(target.remove("old")).rejects.toThrow(/timed out|did not respond/);
});

test("so is one that stops in the middle of its response", async () => {
  vi.stubEnv("AWS_MAX_ATTEMPTS", "1");
  const { target } = await serve((_, response) => response.write("<ListBucketResult>"), 200);
  await expect(target.list()).rejects.toThrow();
  await expect(target.read("b").then(buffer)).rejects.toThrow();
});

test("a small backup is one PUT, which is repeated after two 503s", async () => {
  const { target, seen } = await serve((_, response) => {
    response.writeHead(seen.length <= 2 ? 503 : 200).end();
  });
  await write(target, 100);
  expect(seen).toEqual(Array.from({ length: 3 }, () => "PUT /bucket/of/b"));
});

test("parts are numbered from 1, and the completion needs no Location", async () => {
  const result = "CompleteMultipartUploadResult";
  const { target, seen } = await serve(multipart(`<${result}><Key>b</Key></${result}>`));
  await write(target, LARGE);
  expect(seen).toEqual([
    "POST /bucket/of/b?uploads=",
    "PUT /bucket/of/b?partNumber=1&uploadId=u",
    "PUT /bucket/of/b?partNumber=2&uploadId=u",
    "POST /bucket/of/b?uploadId=u",
  ]);
});

test("an error in a 200 response fails the backup with its message", async () => {
  vi.stubEnv("AWS_MAX_ATTEMPTS", "1");
  const error = "<Error><Code>InternalError</Code><Message>disk failed</Message></Error>";
  const { target, seen } = await serve(multipart(error));
  await expect(write(target, LARGE)).rejects.toThrow("disk failed");
  await expect.poll(() => seen.at(-1)).toBe("DELETE /bucket/of/b?uploadId=u");
});

test("a backup whose source fails is not stored", async () => {
  const { target, seen } = await serve((_, response) => response.end());
  async function* failing() {
    yield Buffer.from("the first half");
    throw new Error("the source failed");
  }
  const written = target.write("b", Readable.from(failing()), new AbortController().signal);
  await expect(written).rejects.toThrow("the source failed");
  expect(seen).toEqual([]);
});

test("AWS_ENDPOINT_URL_S3 has precedence, and its path is used", async () => {
  const { url, seen } = await serve((_, response) => response.end());
  vi.stubEnv("AWS_ENDPOINT_URL", `${url}/other`);
  vi.stubEnv("AWS_ENDPOINT_URL_S3", `${url}/storage/s3`);
  await openS3("s3://bucket").remove("b");
  expect(seen).toEqual(["DELETE /storage/s3/bucket/b"]);
});

test("an endpoint without a scheme is HTTPS, and other schemes are refused", async () => {
  vi.stubEnv("AWS_MAX_ATTEMPTS", "1");
  const { url } = await serve((_, response) => response.end());
  const target = openS3(`s3://bucket?endpoint=${new URL(url).host}`);
  await expect(target.list()).rejects.toThrow(/SSL|EPROTO/);
  expect(() => openS3("s3://bucket?endpoint=ftp://127.0.0.1")).toThrow(StartError);
  expect(() => openS3(`s3://bucket/100%?endpoint=${url}`)).toThrow(StartError);
});

test("credentials are required, and a renewed session token is used", async () => {
  vi.stubEnv("AWS_ACCESS_KEY_ID", undefined);
  vi.stubEnv("AWS_SECRET_ACCESS_KEY", undefined);
  expect(() => openS3("s3://bucket?endpoint=http://127.0.0.1")).toThrow("needs AWS_ACCESS_KEY_ID");
  const renew = (token: string) => {
    const keys = "aws_access_key_id=id\naws_secret_access_key=secret";
    writeFileSync(credentialsFile, `[default]\n${keys}\naws_session_token=${token}\n`);
  };
  renew("first");
  const tokens: unknown[] = [];
  const { target } = await serve(({ headers }, response) => {
    tokens.push(headers["x-amz-security-token"]);
    response.end(EMPTY_LIST);
  });
  await target.list();
  renew("second");
  await target.list();
  expect(tokens).toEqual(["first", "second"]);
});

test("the region is taken from a server that names it", async () => {
  const { target } = await serve(({ headers }, response) => {
    if (headers.authorization?.includes("/garage/s3/")) return response.end(EMPTY_LIST);
    const code = "<Code>AuthorizationHeaderMalformed</Code>";
    return response.writeHead(400).end(`<Error>${code}<Region>garage</Region></Error>`);
  });
  expect(await target.list()).toEqual([]);
});

test("a list has the backups of all pages", async () => {
  const names = [0, 1_000].map((at) => backupName("abcd", at));
  const { target } = await serve(({ url = "" }, response) => {
    const isFirst = !url.includes("continuation-token=next");
    const item = `<Contents><Key>of/${names[isFirst ? 0 : 1]}</Key><Size>7</Size></Contents>`;
    const more = isFirst ? "<NextContinuationToken>next</NextContinuationToken>" : "";
    response.end(`<ListBucketResult>${item}${more}</ListBucketResult>`);
  });
  expect((await target.list()).map(({ name }) => name)).toEqual(names);
});

test("restore reports a name that is neither a prefix nor an object", async () => {
  const { url } = await serve((request, response) => {
    if (request.url?.includes("list-type")) return response.end(EMPTY_LIST);
    return response.writeHead(404).end("<Error><Code>NoSuchKey</Code></Error>");
  });
  await expect(readBackup(`s3://bucket/none?endpoint=${url}`)).rejects.toThrow("no backup in");
});
