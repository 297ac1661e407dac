/** Asserts that invalid requests get a clear error and change nothing. */
import { once } from "node:events";
import { Agent, type IncomingMessage, request as httpRequest } from "node:http";
import { text as readAll } from "node:stream/consumers";
import { expect } from "vitest";
import { type Code, STATUS_CODES } from "../../src/http/errors.ts";
import type { Lab, LabNode } from "../service/lab.ts";
import { errorIn, type RequestOptions, type Reply, Site } from "./site.ts";

/** The expected error. */
export interface Refusal {
  readonly code: Code;
  readonly message?: RegExp;
  readonly details?: Readonly<Record<string, unknown>>;
  readonly outcome?: "unknown";
  readonly retryable?: true;
}

interface ReplyOnSocket extends Reply {
  /** The request reused the previous request's connection. */
  readonly isSameSocket: boolean;
  /** The request was fully sent before the response arrived. */
  readonly isSent: boolean;
}

const KEY = "/keys/k/";
const KEPT = '{"value":"before"}';

/** A single-node cluster with one key, and a client that uses one keep-alive connection. */
export class Refusals {
  readonly site: Site;
  readonly lab: Lab;
  readonly node: LabNode;
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 1 });
  readonly #port: number;

  private constructor(parts: { site: Site; lab: Lab; node: LabNode }, port: number) {
    ({ site: this.site, lab: this.lab, node: this.node } = parts);
    this.#port = port;
  }

  static async start(): Promise<Refusals> {
    const parts = await Site.singleNode();
    const refusals = new Refusals(parts, await parts.site.listen());
    await refusals.send(KEY, { method: "PUT", body: { value: "before" } });
    return refusals;
  }

  async close(): Promise<void> {
    this.#agent.destroy();
    await this.site.close();
    await this.lab.close();
  }

  /** Sends a request without normalizing its path. */
  async send(path: string, options: RequestOptions = {}): Promise<ReplyOnSocket> {
    const { method = "GET", headers = {}, body } = options;
    const isPlain = typeof body === "string" || body instanceof Uint8Array;
    const payload = isPlain || body === undefined ? body : JSON.stringify(body);
    const outgoing = httpRequest({
      agent: this.#agent,
      host: "127.0.0.1",
      port: this.#port,
      method,
      path,
      headers: {
        ...(payload !== undefined && { "content-type": "application/json" }),
        ...(payload !== undefined && { "content-length": Buffer.byteLength(payload) }),
        ...headers,
      },
    });
    outgoing.end(payload);
    const [incoming] = (await once(outgoing, "response")) as [IncomingMessage];
    const text = await readAll(incoming);
    return {
      status: incoming.statusCode ?? 0,
      headers: incoming.headers as Record<string, string>,
      text,
      bytes: Buffer.from(text),
      isSameSocket: outgoing.reusedSocket,
      isSent: outgoing.writableFinished,
    };
  }

  /**
   * Asserts that the request fails with a complete error body, that the store is unchanged, and
   * that the connection is still usable.
   */
  async expect(path: string, options: RequestOptions, refusal: Refusal): Promise<void> {
    const { revision } = this.node.store;
    const what = `${options.method ?? "GET"} ${path.slice(0, 200)}`;
    const reply = await this.send(path, options);
    const error = errorIn(reply);
    const { code, outcome = "not_applied", retryable = false } = refusal;
    expect({ status: reply.status, ...error }, what).toMatchObject({
      status: STATUS_CODES[code],
      code,
      outcome,
      retryable,
      leader: "n1",
      term: expect.any(Number),
      details: refusal.details ?? expect.any(Object),
    });
    if (refusal.message !== undefined) expect(error.error, what).toMatch(refusal.message);
    expect(error.error.length, what).toBeLessThan(600);
    expect(this.node.store.revision, what).toBe(revision);
    const next = await this.send(KEY);
    // The client drops a connection if the response arrives before the request is fully sent.
    const isSameSocket = next.isSameSocket || !reply.isSent;
    expect({ text: next.text, isSameSocket }, what).toEqual({ text: KEPT, isSameSocket: true });
  }
}

/** Invalid URL-encoded values for each type of parameter. */
export const WRONG = {
  wholeNumber: [
    ["", "-1", "%2B1", "+1", "1+", "%201", "1.5", "1e3", "0x10", "1_000", "1,000", "one", "NaN"],
    ["Infinity", "null", "true", "%D9%A1", "9007199254740992", "99999999999999999", "1%00"],
  ].flat(),
  duration: [
    ["", "5", "-1s", "2d", "1S", "%201s", "1e3ms", "s", ".5s", "5.s", "%2B5s", "1s1", "NaNs"],
    ["Infinitys", "9999999999ms", "1%00s", "%ff", "%zz", "%"],
  ].flat(),
  flag: ["maybe", "tru", "2", "-1", "null", "true%20", "+true"],
} as const;
