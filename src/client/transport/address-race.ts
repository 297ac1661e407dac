/**
 * Connects to a name that has several addresses, as in RFC 8305. Node.js abandons an address after
 * 250 or 500 ms to try the next one, so it cannot reach a distant host whose last address does not
 * work. Here, a slow attempt continues while the other addresses are tried beside it.
 */
import { isIPv6, type Socket } from "node:net";
import type { buildConnector } from "undici";

type Result = [error: null, socket: Socket] | [error: Error, socket: null];
type Settle = (...result: Result) => void;

/** Opens a socket to `address`, or to the name if that is null. Calls `settle` later, and once. */
type Open = (address: string | null, settle: Settle) => Socket;

/** The socket options with which Node.js leaves an address only if it fails. */
export const PATIENT = { autoSelectFamilyAttemptTimeout: 2 ** 31 - 1 } as const;

/** How long an attempt runs before the next one starts. */
const ATTEMPT_DELAY_MS = 250;

/**
 * Calls `done` once. `open` must use the options `PATIENT`. Returns the socket that connects to the
 * name: it stays open until the race is decided, so its timeout or its destruction ends the race.
 */
export function raceAddresses(open: Open, done: Settle): Socket {
  const untried = new Set<string>();
  const sockets: Socket[] = [];
  let timer: NodeJS.Timeout | undefined;
  let isDecided = false;

  const decide: Settle = (...result) => {
    if (isDecided) return;
    isDecided = true;
    stopAttempts();
    const [, winner] = result;
    for (const socket of sockets) {
      if (socket !== winner) socket.destroy(new Error("another attempt has ended first"));
    }
    done(...result);
  };

  function stopAttempts(): void {
    untried.clear();
    clearTimeout(timer);
  }

  function scheduleAfter(address: string): void {
    untried.delete(address);
    clearTimeout(timer);
    const addresses = [...untried];
    const next = addresses.find((each) => isIPv6(each) !== isIPv6(address)) ?? addresses[0];
    if (next !== undefined) timer = setTimeout(() => attempt(next), ATTEMPT_DELAY_MS).unref();
  }

  function attempt(address: string): void {
    let hasConnected = false;
    // An address that cannot be reached does not decide the race, but a failed TLS handshake does.
    const socket = open(address, (...result) => {
      if (result[0] === null || hasConnected) decide(...result);
    });
    socket.once("connect", () => {
      hasConnected = true;
      stopAttempts();
    });
    sockets.push(socket);
    scheduleAfter(address);
  }

  const first = open(null, decide);
  sockets.push(first);
  return first
    .on("lookup", (error, address) => {
      if (!error) untried.add(address);
    })
    .on("connectionAttempt", scheduleAfter)
    .once("connect", stopAttempts);
}

/** Returns a connector of undici that races the addresses. `build` is its `buildConnector`. */
export function racingConnector(
  build: typeof buildConnector,
  options: buildConnector.BuildOptions,
): (target: buildConnector.Options, done: buildConnector.Callback) => Socket {
  const connect = build({ ...options, ...PATIENT });
  return (target, done) => {
    // TLS takes the server's name from `host`, which stays as it is.
    const open: Open = (address, settle) => {
      // The types of undici omit that a connector returns its socket.
      return connect({ ...target, hostname: address ?? target.hostname }, settle) as never;
    };
    return raceAddresses(open, done);
  };
}
