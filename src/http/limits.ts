/**
 * The limits of the HTTP API. Clients may connect through load balancers, proxies and slow
 * networks, so most timeouts are idle timeouts, and many clients may share an address.
 */
import { KEEP_ALIVE_TIMEOUT_MS } from "../net/listener/http-message.ts";

export interface ClientServerLimits {
  /** The timeout for a connection's first request to start, and for headers to arrive. */
  readonly headersTimeoutMs: number;
  /** The timeout for receiving a whole request, even if data keeps arriving. */
  readonly requestTimeoutMs: number;
  /** How long an idle connection is kept between two requests. */
  readonly keepAliveTimeoutMs: number;
  /** The idle timeout of a connection while a request is being received or handled. */
  readonly socketTimeoutMs: number;
  readonly connectionsMax: number;
  /** How long a client may leave data unread while this node is short of memory. */
  readonly stallTimeoutMs: number;
}

const MIB = 1024 * 1024;

export const clientServerLimits: Omit<ClientServerLimits, "connectionsMax"> = {
  // Some load balancers open connections in advance, and leave them idle for a minute.
  headersTimeoutMs: 75_000,
  // Enough for the largest body on a very slow link. Slower requests would hold memory too long.
  requestTimeoutMs: 1_200_000,
  keepAliveTimeoutMs: KEEP_ALIVE_TIMEOUT_MS,
  // Longer than the maximum request timeout.
  socketTimeoutMs: 75_000,
  // A client that is still reading needs two seconds at most.
  stallTimeoutMs: 5_000,
};

/** How long a read may wait for a change. This is shorter than `socketTimeoutMs`. */
export const WAIT_MAX_MS = 60_000;

export const PIPELINE_LIMITS = {
  /** In-flight reads per connection. Each response can take several MiB. */
  inFlightMax: 8,
  /** Queued requests per connection, far more than clients normally pipeline. */
  queuedPerConnectionMax: 256,
  /** Queued requests on all connections. Starting all of them at once takes 15 ms. */
  waitingMax: 1_024,
};

/** The longest key in a path. Request bodies can have longer ones. */
export const PATH_KEY_BYTES_MAX = 1_024;
/** Enough for a key in which every byte is escaped, and a long query. */
export const URL_CHARS_MAX = 8_192;
/** The size of all header lines of a request, including the URL. */
export const HEADER_BYTES_MAX = 16 * 1024;
/** Node.js drops the headers after the thousandth, and one of them could be a condition. */
export const HEADER_LINES_MAX = 1_000;
/**
 * The largest JSON body, and so the largest transaction. A value of 1 MiB fits even if JSON writes
 * each of its bytes as `\u0000`.
 */
export const JSON_BODY_BYTES_MAX = 8 * MIB;
/** A transaction can always hold one value in base64, also if the value limit is raised. */
export function bodyBytesMax(valueBytesMax: number): number {
  return Math.max(JSON_BODY_BYTES_MAX, Math.ceil((valueBytesMax * 4) / 3) + 64 * 1024);
}
/** The longest error message. */
export const ERROR_CHARS_MAX = 500;
/** Keys and common prefixes in a page of a list. */
export const LIST_ENTRIES_DEFAULT = 100;
export const LIST_ENTRIES_MAX = 1_000;
/** The size of the keys and values in a page. Their JSON can be six times as large. */
export const LIST_BYTES_MAX = 2 * MIB;
/** The number of keys in a batch read, and the total size of their keys and values. */
export const BATCH_KEYS_MAX = 1_000;
export const BATCH_BYTES_MAX = 4 * MIB;
/** The number and size of a lease's keys per response. JSON can be six times as large. */
export const LEASE_KEYS_MAX = 1_000;
export const LEASE_KEY_BYTES_MAX = 256 * 1024;
/** How often Node.js checks connection timeouts. Its default of 30 s is too coarse. */
export const TIMEOUT_CHECK_INTERVAL_MS = 5_000;
