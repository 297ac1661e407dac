/** Constant responses, such as the files of a page: made and compressed once, for all clients. */
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import type { FastifyRequest } from "fastify";
import { ServiceError } from "../request/errors.ts";
import { readAsset } from "./asset-files.ts";
import { asFailure, noRoute } from "./errors.ts";
import type { ResponseHeader } from "./headers.ts";
import type { Answer } from "./responses.ts";

/** Pages ask this server only. Style sheets contain their images as `data:` URLs. */
const CONTENT_SECURITY_POLICY = [
  "default-src 'self'",
  "img-src 'self' data:",
  "object-src 'none'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join("; ");

/** The headers of a page, and of what it loads. */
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

/** A response with constant bytes, which are kept once. */
export interface Document extends Answer {
  readonly body: Uint8Array;
}

type Serve = (request: FastifyRequest) => Promise<Document>;

/** Serves a document that is made and compressed only once. */
export function documentOf(make: () => Promise<Document>): Serve {
  const document = once(make);
  const compressed = once(async () => compress(await document()));
  return (request) => (takesGzip(request) ? compressed() : document());
}

/** Serves a file of a page. It answers 404 if there is no such file. */
export function assetOf(name: string): Serve {
  return documentOf(async () => {
    const body = await readAsset(name);
    if (body === null) throw noRoute();
    return page(TYPES[name.slice(name.lastIndexOf(".") + 1)] ?? "text/plain", body);
  });
}

export function page(type: string, body: Uint8Array): Document {
  const headers = {
    "content-type": `${type}; charset=utf-8`,
    "content-security-policy": CONTENT_SECURITY_POLICY,
    "x-content-type-options": "nosniff",
  };
  return { status: 200, headers, body };
}

/** Lets the scripts of a page also send requests to these origins. It loads nothing from them. */
export function withConnections(document: Document, origins: readonly string[]): Document {
  // The policy has no syntax for IPv6 addresses.
  const sources = origins.filter((origin) => !origin.includes("["));
  if (sources.length === 0) return document;
  const policy = `${CONTENT_SECURITY_POLICY}; connect-src 'self' ${sources.join(" ")}`;
  return { ...document, headers: { ...document.headers, "content-security-policy": policy } };
}

/**
 * Makes a document on first use, and tries again after a failure. A missing file must not end the
 * node, as it works without its documents.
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

const GZIP_BYTES_MIN = 1_400; // What fits into one packet does not arrive sooner.
const inThreadPool = promisify(gzip);

function takesGzip({ headers }: FastifyRequest): boolean {
  return /\bgzip\b(?!\s*;\s*q=0(\.0*)?\s*(,|$))/i.test(headers["accept-encoding"] ?? "");
}

/** Compresses once for all clients, as the same threads write the log to the disk. */
async function compress(document: Document): Promise<Document> {
  if (document.body.length < GZIP_BYTES_MIN) return document;
  const headers = { ...document.headers, "content-encoding": "gzip" };
  return { ...document, headers, body: await inThreadPool(document.body) };
}
