/**
 * The limits for clients of the HTTP API. Clients may connect through load balancers, proxies and
 * slow networks. So most timeouts are for silence, and many clients may share an address.
 */

export interface ClientServerLimits {
  /** The time for the first request of a connection to begin, and for headers to arrive. */
  readonly headersTimeoutMs: number;
  /** The time for a whole request to arrive, even if it arrives steadily. */
  readonly requestTimeoutMs: number;
  /** How long an idle connection is kept between two requests. */
  readonly keepAliveTimeoutMs: number;
  /** How long a connection may be silent while a request arrives or is in progress. */
  readonly socketTimeoutMs: number;
  readonly connectionsMax: number;
  /** How long a client may leave data unread while this node has no memory for more. */
  readonly patienceMs: number;
}

const MIB = 1024 * 1024;

export const clientServerLimits: ClientServerLimits = {
  // Some balancers open connections before they need them, and keep them for a minute.
  headersTimeoutMs: 75_000,
  // Enough for the largest body over a modem. Slower requests would hold memory for too long.
  requestTimeoutMs: 1_200_000,
  // A request that is sent while this node closes the connection is lost, so the balancer has to be
  // the first to close it: nginx and AWS do after a minute, Google after ten, Envoy after an hour.
  keepAliveTimeoutMs: 3_660_000,
  // Longer than the longest time that a request may take.
  socketTimeoutMs: 75_000,
  // Each watcher has its own connection, and there may be 10,000.
  connectionsMax: 12_288,
  // A client that reads at all needs a second or two at most.
  patienceMs: 5_000,
};

/** How long a read may wait for a change. This is shorter than `socketTimeoutMs`. */
export const WAIT_MAX_MS = 60_000;

export const PIPELINES = {
  /** Requests of one connection in progress at once: a response may have some MiB. */
  atWorkMax: 8,
  /** Waiting requests of one connection: far more than clients send ahead. */
  aheadMax: 256,
  /** Waiting requests of all connections: to begin all of them at once takes 15 ms. */
  waitingMax: 1_024,
};

/** The longest key in a path. Request bodies can have longer ones. */
export const PATH_KEY_BYTES_MAX = 1_024;
/** Enough for a key in which every byte is escaped, and a long query. */
export const URL_CHARS_MAX = 8_192;
/** The size of all header lines of a request, including the URL. */
export const HEADER_BYTES_MAX = 16 * 1024;
/**
 * The largest JSON body, and so the largest transaction. A value of 1 MiB fits even if JSON writes
 * each of its bytes as `\u0000`.
 */
export const JSON_BODY_BYTES_MAX = 8 * MIB;
/** The longest error message. */
export const ERROR_CHARS_MAX = 500;
/** Keys and common prefixes in a page of a list. */
export const LIST_ENTRIES_DEFAULT = 100;
export const LIST_ENTRIES_MAX = 1_000;
/** Bytes of keys and values in a page. JSON can have six times as many. */
export const LIST_BYTES_MAX = 2 * MIB;
/** The keys that can be read at once, and their bytes together with the values. */
export const BATCH_KEYS_MAX = 1_000;
export const BATCH_BYTES_MAX = 4 * MIB;
/** The keys of a lease in one response, and their bytes. JSON can have six times as many. */
export const LEASE_KEYS_MAX = 1_000;
export const LEASE_KEY_BYTES_MAX = 256 * 1024;
/** How often the deadlines are checked. Node's default of 30 s would be too rare. */
export const CHECK_MS = 500;
