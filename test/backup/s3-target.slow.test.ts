/** Backups in S3: settings, and servers that fail or differ from Amazon's. */
import { execFileSync } from "node:child_process";
import { hash, randomBytes } from "node:crypto";
import { lookup as systemLookup } from "node:dns";
import { statSync, truncateSync, utimesSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { rootCertificates } from "node:tls";
import { beforeEach, expect, test, vi } from "vitest";
import { isSameLocation, openBackupTarget } from "../../src/backup/targets/open-target.ts";
import { s3ConnectionOf } from "../../src/backup/targets/s3-connection.ts";
import { openS3 } from "../../src/backup/targets/s3-target.ts";
import { type BackupTarget, backupName } from "../../src/backup/targets/target.ts";
import { OperatorError } from "../../src/lib/operator-error.ts";
import { readBackup } from "../../src/backup/reading/read-backup.ts";
import { until } from "../support/until.ts";
import { EMPTY_LIST, type Respond, serve, stubAwsEnvironment } from "./s3-mock.ts";

const MIB = 1024 * 1024;
const LARGE = 8 * MIB + 1;

let credentialsFile: string;

beforeEach(() => {
  credentialsFile = stubAwsEnvironment();
});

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

test("a request times out if the server never responds", async () => {
  vi.stubEnv("AWS_MAX_ATTEMPTS", "1");
  const { target } = await serve(() => {}, 200);
  await expect(target.list()).rejects.toThrow(/timed out|did not respond/);
  await expect(target.remove("old")).rejects.toThrow(/timed out|did not respond/);
});

test("a request times out if the response stalls midway", async () => {
  vi.stubEnv("AWS_MAX_ATTEMPTS", "1");
  const { target } = await serve((_, response) => response.write("<ListBucketResult>"), 200);
  await expect(target.list()).rejects.toThrow();
  await expect(target.read("b").then(buffer)).rejects.toThrow();
});

test("a small backup is uploaded in one PUT, which is retried after two 503s", async () => {
  const { target, seen } = await serve((_, response) => {
    response.writeHead(seen.length <= 2 ? 503 : 200).end();
  });
  await write(target, 100);
  expect(seen).toEqual(Array.from({ length: 3 }, () => "PUT /bucket/of/b"));
});

test("parts are numbered from 1, and the completion response may omit Location", async () => {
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

test("an error in a 200 response fails the backup with the server's message", async () => {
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

test("AWS_ENDPOINT_URL_S3 takes precedence, including its path", async () => {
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
  expect(() => openS3("s3://bucket?endpoint=ftp://127.0.0.1")).toThrow(OperatorError);
  expect(() => openS3(`s3://bucket/100%?endpoint=${url}`)).toThrow(OperatorError);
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

test("the client switches to the region that the server reports in an error", async () => {
  const { target } = await serve(({ headers }, response) => {
    if (headers.authorization?.includes("/garage/s3/")) return response.end(EMPTY_LIST);
    const code = "<Code>AuthorizationHeaderMalformed</Code>";
    return response.writeHead(400).end(`<Error>${code}<Region>garage</Region></Error>`);
  });
  expect(await target.list()).toEqual([]);
});

test("one redirect sets the region of all later parts and operations", async () => {
  let redirects = 0;
  const { target } = await serve((request, response) => {
    if (request.headers.authorization.includes("/eu-west-1/s3/")) {
      if (request.method === "GET") return response.end(EMPTY_LIST);
      return multipart("<CompleteMultipartUploadResult/>")(request, response);
    }
    redirects++;
    response.writeHead(301, { "x-amz-bucket-region": "eu-west-1" });
    return response.end("<Error><Code>PermanentRedirect</Code></Error>");
  });
  await write(target, LARGE);
  await target.list();
  await target.remove("b");
  expect(redirects).toBe(1);
});

test("listing follows pagination", async () => {
  const names = [0, 1_000].map((at) => backupName("abcd", at));
  const { target } = await serve(({ url = "" }, response) => {
    const isFirst = !url.includes("continuation-token=next");
    const item = `<Contents><Key>of/${names[isFirst ? 0 : 1]}</Key><Size>7</Size></Contents>`;
    const more = isFirst ? "<NextContinuationToken>next</NextContinuationToken>" : "";
    response.end(`<ListBucketResult>${item}${more}</ListBucketResult>`);
  });
  expect((await target.list()).map(({ name }) => name)).toEqual(names);
});

test("restore reports an S3 path that is neither a prefix nor an object", async () => {
  const { url } = await serve((request, response) => {
    if (request.url?.includes("list-type")) return response.end(EMPTY_LIST);
    return response.writeHead(404).end("<Error><Code>NoSuchKey</Code></Error>");
  });
  await expect(readBackup(`s3://bucket/none?endpoint=${url}`)).rejects.toThrow("no backup in");
});

test("the backups that an error offers keep the endpoint, but not its password", async () => {
  const files = ["abcd", "ef01"].map((id) => `quorate-${id}-20260504T120000Z.backup`);
  const listed = files.map((name) => `<Contents><Key>kv/${name}</Key><Size>1</Size></Contents>`);
  const { url } = await serve((_request, response) => {
    response.end(EMPTY_LIST.replace("</ListBucketResult>", `${listed.join("")}$&`));
  });
  const from = `s3://bucket/kv?endpoint=${url.replace("//", "//ann:secret@")}`;
  const { ambiguity } = await readBackup(from).catch((error) => error);
  expect(ambiguity.choices.map(({ value }) => value)).toEqual(
    files.map((name) => `s3://bucket/kv/${name}?endpoint=${url}/`),
  );
});

test("the region comes from the environment, or else from the AWS profile", async () => {
  const regions: unknown[] = [];
  const { url } = await serve(({ headers }, response) => {
    regions.push(/([^/]+)\/s3\//.exec(headers.authorization ?? "")?.[1]);
    response.end(EMPTY_LIST);
  });
  const list = () => openS3(`s3://bucket?endpoint=${url}`).list();
  await list();
  const file = `${credentialsFile}.regions`;
  writeFileSync(file, "[default]\nregion = eu-west-1\n[profile other]\nregion = ap-south-1\n");
  vi.stubEnv("AWS_CONFIG_FILE", file);
  await list();
  writeFileSync(credentialsFile, "[other]\naws_access_key_id=id\naws_secret_access_key=secret\n");
  vi.stubEnv("AWS_ACCESS_KEY_ID", undefined);
  vi.stubEnv("AWS_PROFILE", "other");
  await list();
  vi.stubEnv("AWS_DEFAULT_REGION", "eu-north-1");
  await list();
  expect(regions).toEqual(["us-east-1", "eu-west-1", "ap-south-1", "eu-north-1"]);
});

test("each part is sent with its MD5, and the upload applies back pressure", async () => {
  let yielded = 0;
  const parts: unknown[] = [];
  const { target } = await serve((request, response) => {
    if (request.method === "PUT") parts.push([request.headers["content-md5"], yielded]);
    multipart("<CompleteMultipartUploadResult/>")(request, response);
  });
  function* source() {
    for (; yielded < 32; yielded++) yield Buffer.alloc(MIB);
  }
  const bytes = Readable.from(source(), { objectMode: false });
  await target.write("b", bytes, new AbortController().signal);
  const md5 = hash("md5", Buffer.alloc(8 * MIB), "base64");
  const atMost = (limit: number) => expect.toSatisfy((count) => count <= limit);
  expect(parts).toEqual([1, 2, 3, 4].map((part) => [md5, atMost(8 * part + 3)]));
});

test("a cancelled backup stops its request, and aborts the multipart upload", async () => {
  const cancel = new AbortController();
  const { target, seen } = await serve((request, response) => {
    if (request.method === "PUT") cancel.abort(new Error("the node stops"));
    else multipart("")(request, response);
  });
  const written = target.write("b", Readable.from([Buffer.alloc(LARGE)]), cancel.signal);
  await expect(written).rejects.toThrow("the node stops");
  await until("the upload is aborted", () => seen.at(-1) === "DELETE /bucket/of/b?uploadId=u");
});

test("the error of a failed part is reported, even if aborting the upload is denied", async () => {
  const { target } = await serve((request, response) => {
    if (request.method === "POST") return multipart("")(request, response);
    return response.writeHead(403).end(`<Error><Message>no ${request.method}</Message></Error>`);
  });
  await expect(write(target, LARGE)).rejects.toThrow("no PUT");
});

const OBJECT = randomBytes(100_000);

/** Closes the connection after 30,000 bytes of each response. */
function interrupted({ etag = (): string => '"a"', hasRanges = true } = {}): Respond {
  return ({ headers }, response) => {
    const start = hasRanges ? Number(/\d+/.exec(headers.range ?? "0")?.[0]) : 0;
    const range = `bytes ${start}-${OBJECT.length - 1}/${OBJECT.length}`;
    if (start > 0) response.setHeader("content-range", range).statusCode = 206;
    response.setHeader("etag", etag()).setHeader("content-length", OBJECT.length - start);
    response.write(OBJECT.subarray(start, start + 30_000), () => response.socket?.end());
  };
}

test("a download resumes as long as it makes progress", async () => {
  vi.stubEnv("AWS_MAX_ATTEMPTS", "3");
  const { target } = await serve(interrupted());
  expect(OBJECT.equals(await target.read("b").then(buffer))).toBe(true);
});

test("a download does not resume if the object changed or the server ignores ranges", async () => {
  let version = 0;
  const changing = await serve(interrupted({ etag: () => `"${version++}"` }));
  await expect(changing.target.read("b").then(buffer)).rejects.toThrow("cannot be resumed");
  const withoutRanges = await serve(interrupted({ hasRanges: false }));
  await expect(withoutRanges.target.read("b").then(buffer)).rejects.toThrow();
});

test("a download that makes no progress fails after the maximum number of attempts", async () => {
  vi.stubEnv("AWS_MAX_ATTEMPTS", "2");
  const { target, seen } = await serve((_, response) => {
    response.writeHead(200, { etag: '"a"', "content-length": 10 }).flushHeaders();
    response.socket?.end();
  });
  await expect(target.read("b").then(buffer)).rejects.toThrow();
  expect(seen).toHaveLength(2);
});

function pageOf(isTruncated: boolean, ...keys: string[]): string {
  const contents = keys.map((key) => `<Contents><Key>of/a/${key}</Key></Contents>`).join("");
  const body = `<IsTruncated>${isTruncated}</IsTruncated>${contents}`;
  return `<ListBucketResult>${body}</ListBucketResult>`;
}

test("a listing without a token continues by marker, or fails", async () => {
  const { target } = await serve(({ url }, response) => {
    response.end(url.includes("marker=of%2Fa%2F2") ? pageOf(false, "3") : pageOf(true, "1", "2"));
  });
  expect(await target.names("a", "1")).toEqual(["2", "3"]);
  const stuck = await serve((_, response) => response.end(pageOf(true, "1")));
  await expect(stuck.target.names("a", "")).rejects.toThrow("cuts off the listing");
});

test("the proxy variables and the addressing style of the profile are used", async () => {
  const proxy = await serve((_, response) => response.end(EMPTY_LIST));
  for (const name of ["no_proxy", "NO_PROXY"]) vi.stubEnv(name, undefined);
  vi.stubEnv("http_proxy", proxy.url);
  writeFileSync(
    `${credentialsFile}.config`,
    "[default]\r\ns3 =\r\n  addressing_style = virtual\r\n",
  );
  await openS3("s3://bucket/of?endpoint=http://localhost:1").list();
  expect(proxy.seen).toEqual([expect.stringMatching(/^GET http:\/\/bucket\.localhost:1\/\?/)]);
});

/** Resolves every name to loopback. */
const toLoopback = (_host, options, done) => systemLookup("127.0.0.1", options, done);

/** Resolves no name, so that nothing is contacted. */
const refusingLookup = (host, _options, done) => {
  setImmediate(() => done(new Error(`asked for ${host}`)));
};

test.each([
  "endpoint_url = URL",
  "endpoint_url = URL/other\nservices = own\n[services own]\ns3 =\n  endpoint_url = URL",
])("the profile's endpoint gets the bucket in the path: %j", async (lines) => {
  const { url, seen } = await serve((_, response) => response.end(EMPTY_LIST));
  const named = url.replace("127.0.0.1", "s3.corp.test");
  writeFileSync(`${credentialsFile}.config`, `[default]\n${lines.replaceAll("URL", named)}\n`);
  vi.stubEnv("no_proxy", "*");
  await openS3("s3://bucket/of", undefined, toLoopback).list();
  await openS3(`s3://bucket/of?endpoint=${url}/given`).list();
  expect(seen.map((line) => line.split("?")[0])).toEqual(["GET /bucket/", "GET /given/bucket/"]);
});

test.for([
  ["AWS_ENDPOINT_URL", "a variable"],
  ["AWS_ENDPOINT_URL_S3", "the profile"],
  ["endpoint_url", "a variable"],
])("%s is ignored if %s says so, unlike the endpoint in the URL", async ([source, where]) => {
  const { url, seen } = await serve((_, response) => response.end(EMPTY_LIST));
  const profile = ["[default]"];
  if (source === "endpoint_url") profile.push(`endpoint_url = ${url}`);
  else vi.stubEnv(source, url);
  if (where === "the profile") profile.push("ignore_configured_endpoint_urls = true");
  else vi.stubEnv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true");
  writeFileSync(`${credentialsFile}.config`, profile.join("\n"));
  vi.stubEnv("no_proxy", "*");
  const listed = openS3("s3://bucket", undefined, refusingLookup).list();
  await expect(listed).rejects.toThrow("asked for bucket.s3.us-east-1.amazonaws.com");
  await openS3(`s3://bucket?endpoint=${url}`).list();
  expect(seen).toHaveLength(1);
});

test.each([
  ["corp.test", "server"],
  ["other.test, .CORP.test", "server"],
  [".s3.corp.test", "server"],
  ["*", "server"],
  ["orp.test", "proxy"],
])("with no_proxy=%s and a proxy without a scheme, the %s is called", async (names, called) => {
  const respond: Respond = (_, response) => response.end(EMPTY_LIST);
  const hosts = { server: await serve(respond), proxy: await serve(respond) };
  vi.stubEnv("http_proxy", new URL(hosts.proxy.url).host);
  vi.stubEnv("no_proxy", names);
  const endpoint = hosts.server.url.replace("127.0.0.1", "s3.corp.test");
  await openS3(`s3://bucket/of?endpoint=${endpoint}`, undefined, toLoopback).list();
  expect(hosts[called].seen).toHaveLength(1);
});

test("a CA bundle that cannot be read fails the request", async () => {
  vi.stubEnv("AWS_CA_BUNDLE", `${credentialsFile}.pem`);
  const { target } = await serve((_, response) => response.end(EMPTY_LIST));
  await expect(target.list()).rejects.toThrow("credentials.pem");
});

test("a CA bundle that is slow to read does not block the event loop", async () => {
  const [pem] = rootCertificates;
  // A read of the pipe ends only after this thread has written to it.
  execFileSync("mkfifo", [`${credentialsFile}.pem`]);
  vi.stubEnv("AWS_CA_BUNDLE", `${credentialsFile}.pem`);
  const written = sleep(300).then(() => writeFile(`${credentialsFile}.pem`, pem));
  const [{ requestHandler }] = await Promise.all([s3ConnectionOf(1_000), written]);
  expect(requestHandler.httpsAgent.options.ca).toBe(pem);
});

test("a CA bundle that was saved as UTF-16 gives the same certificates", async () => {
  const [pem] = rootCertificates;
  const saved = `\ufeff${pem.replaceAll("\n", "\r\n")}`;
  writeFileSync(`${credentialsFile}.pem`, Buffer.from(saved, "utf16le"));
  vi.stubEnv("AWS_CA_BUNDLE", `${credentialsFile}.pem`);
  const { requestHandler } = await s3ConnectionOf(1_000);
  expect(requestHandler.httpsAgent.options.ca).toBe(pem);
});

test.each(["AWS_CA_BUNDLE", "AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"])(
  "an endless file as %s is refused",
  async (name) => {
    vi.stubEnv(name, "/dev/zero");
    await expect(s3ConnectionOf(1_000)).rejects.toThrow("/dev/zero is larger than the limit");
  },
);

test("the size of a file is checked without reading the file", async () => {
  const token = `${credentialsFile}.token`;
  vi.stubEnv("AWS_WEB_IDENTITY_TOKEN_FILE", token);
  writeFileSync(token, "token");
  utimesSync(token, 0, 0);
  await s3ConnectionOf(1_000);
  expect(statSync(token).atimeMs).toBe(0);
  truncateSync(token, 65 * MIB);
  await expect(s3ConnectionOf(1_000)).rejects.toThrow("token is larger than the limit");
});

test("a node's backups resolve the endpoint through its resolver", async () => {
  const backupTo = "s3://bucket/kv?endpoint=http://localhost:1";
  const target = await openBackupTarget({ backupTo, backupRecipient: [] }, refusingLookup);
  await expect(target.list()).rejects.toThrow("asked for localhost");
});

test.for([
  ["s3://bucket/shop/?endpoint=http://127.0.0.1:1", true],
  ["s3://bucket/shop?endpoint=http://127.0.0.1:1/", true],
  ["s3://bucket/shops?endpoint=http://127.0.0.1:1", false],
  ["s3://bucket/shop?endpoint=http://127.0.0.1:2", false],
] as const)("%s is the location of the shop: %s", async ([other, isSame]) => {
  expect(await isSameLocation("s3://bucket/shop?endpoint=http://127.0.0.1:1", other)).toBe(isSame);
});
