/** Static responses, such as the console's files. Each is built and compressed once. */
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import type { FastifyRequest } from "fastify";
import { weightOf } from "../net/listener/http-message.ts";
import { ServiceError } from "../net/request/errors.ts";
import { readAsset } from "./asset-files.ts";
import { asFailure, noRoute } from "./errors.ts";
import type { ResponseHeader } from "./headers.ts";
import type { HttpResponse } from "./responses.ts";

/** Pages may load only from this server. Style sheets embed their images as `data:` URLs. */
const CONTENT_SECURITY_POLICY = [
  "default-src 'self'",
  "img-src 'self' data:",
  "object-src 'none'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join("; ");

/** The security headers of pages and their assets. */
export const PAGE_HEADERS: readonly ResponseHeader[] = [
  "Content-Security-Policy",
  "X-Content-Type-Options",
];
export const FILE_HEADERS: readonly ResponseHeader[] = [...PAGE_HEADERS, "Content-Encoding"];

const TYPES: Readonly<Record<string, string>> = {
  css: "text/css",
  html: "text/html",
  js: "text/javascript",
};

/** A static response, whose body is shared by all requests. */
export interface Document extends HttpResponse {
  readonly body: Uint8Array;
}

type Serve = (request: FastifyRequest) => Promise<Document>;

/** Returns a handler that builds and compresses the document on first use. */
export function documentHandler(make: () => Promise<Document>): Serve {
  const document = once(make);
  const compressed = once(async () => compress(await document()));
  return ({ headers }) =>
    weightOf("gzip", headers["accept-encoding"]) > 0 ? compressed() : document();
}

/** Returns a handler for a static file. It responds with 404 if the file does not exist. */
export function assetHandler(name: string, edit = (body: Uint8Array) => body): Serve {
  return documentHandler(async () => {
    const body = await readAsset(name);
    if (body === null) throw noRoute();
    return pageDocument(TYPES[name.slice(name.lastIndexOf(".") + 1)] ?? "text/plain", edit(body));
  });
}

export function pageDocument(type: string, body: Uint8Array): Document {
  const headers = {
    "content-type": `${type}; charset=utf-8`,
    "content-security-policy": CONTENT_SECURITY_POLICY,
    "x-content-type-options": "nosniff",
  };
  return { status: 200, headers, body };
}

/** Adds the origins to the page's `connect-src` policy, so that its scripts can call them. */
export function withConnectSources(document: Document, origins: readonly string[]): Document {
  // The policy has no syntax for IPv6 addresses.
  const sources = origins.filter((origin) => !origin.includes("["));
  if (sources.length === 0) return document;
  const policy = `${CONTENT_SECURITY_POLICY}; connect-src 'self' ${sources.join(" ")}`;
  return { ...document, headers: { ...document.headers, "content-security-policy": policy } };
}

/**
 * Memoizes a document, but retries after a failure. A missing file must not crash the node, which
 * works without its documents.
 */
function once<Made>(make: () => Promise<Made>): () => Promise<Made> {
  let made: Promise<Made> | null = null;
  return () => {
    made ??= make().catch((error: unknown) => {
      made = null;
      if (asFailure(error) !== null) throw error;
      const why = error instanceof Error ? error.message : String(error);
      throw new ServiceError("NOT_READY", `this document is unavailable: ${why}`);
    });
    return made;
  };
}

const GZIP_BYTES_MIN = 1_400; // Smaller bodies fit into one packet anyway.
const gzipAsync = promisify(gzip);

/** The result is cached, because gzip shares the thread pool with writes to the WAL. */
async function compress(document: Document): Promise<Document> {
  if (document.body.length < GZIP_BYTES_MIN) return document;
  const headers = { ...document.headers, "content-encoding": "gzip" };
  return { ...document, headers, body: await gzipAsync(document.body) };
}
