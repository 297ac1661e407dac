/**
 * Resolves host names for a node's outgoing connections.
 *
 * A lookup by the system's resolver occupies a thread and cannot be canceled. So each name has at
 * most one lookup in flight, however often its connections are retried. While that lookup is slow,
 * or if it fails, connections use the last good addresses.
 *
 * The system's resolver is used because it honors `/etc/hosts` and search domains. An outdated
 * address is safe, because each peer request names its cluster and its recipient.
 */
import dns, { type LookupAddress } from "node:dns";
import type { LookupFunction } from "node:net";
import { callbackify } from "node:util";
import { must } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Log } from "../../lib/log.ts";

export interface NameResolverDeps {
  readonly log: Log;
  readonly clock: Pick<Clock, "after">;
  /** Defaults to the system's resolver. */
  readonly query?: (host: string) => Promise<LookupAddress[]>;
}

interface Name {
  readonly host: string;
  lastGood: LookupAddress[] | null;
  /** The result for all connections that open while a lookup is in flight. */
  shared: Promise<LookupAddress[]> | null;
  /** The problem that was last logged, or null if lookups work. */
  problem: "slow" | "failed" | null;
}

/** How long connections wait for fresh addresses if there are older ones. Elections wait too. */
const FRESH_WAIT_MS = 25;
/** A lookup that takes longer is logged. */
const SLOW_MS = 1_000;
/** Beyond this, the least recently used name is forgotten. */
const NAMES_MAX = 256;

export class NameResolver {
  readonly #deps: NameResolverDeps;
  readonly #names = new Map<string, Name>();

  constructor(deps: NameResolverDeps) {
    this.#deps = deps;
  }

  /** The `lookup` option for sockets and agents. */
  readonly lookup: LookupFunction = (host, { all }, done) => {
    callbackify(() => this.#resolve(host))((error, addresses) => {
      if (error) return done(error, []);
      const { address, family } = must(addresses[0], "a lookup returned no address");
      done(null, all === true ? addresses : address, family);
    });
  };

  #resolve(host: string): Promise<LookupAddress[]> {
    const name = this.#nameOf(host);
    name.shared ??= new Promise((resolve, reject) => {
      const { lastGood } = name;
      const stopTimer = lastGood && this.#deps.clock.after(FRESH_WAIT_MS, () => resolve(lastGood));
      this.#refresh(name)
        .finally(() => {
          stopTimer?.();
          name.shared = null;
        })
        .then(resolve, reject);
    });
    return name.shared;
  }

  #nameOf(host: string): Name {
    const name = this.#names.get(host) ?? { host, lastGood: null, shared: null, problem: null };
    this.#names.delete(host);
    this.#names.set(host, name);
    const [oldest = host] = this.#names.keys();
    if (this.#names.size > NAMES_MAX) this.#names.delete(oldest);
    return name;
  }

  /** Rejects only if the lookup fails and the name has never resolved. */
  async #refresh(name: Name): Promise<LookupAddress[]> {
    const { log, clock, query = querySystem } = this.#deps;
    let isSlow = false;
    const stopTimer = clock.after(SLOW_MS, () => {
      isSlow = true;
      if (name.problem === null) this.#warn(name, "slow", `takes more than ${SLOW_MS} ms`);
    });
    try {
      name.lastGood = await query(name.host);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (name.problem !== "failed") this.#warn(name, "failed", `failed with ${code}`);
      if (name.lastGood === null) throw error;
      return name.lastGood;
    } finally {
      stopTimer();
    }
    if (name.problem !== null && !isSlow) {
      name.problem = null;
      log.info(`the DNS lookup of ${name.host} works now: ${formatAddresses(name.lastGood)}`);
    }
    return name.lastGood;
  }

  #warn(name: Name, problem: Name["problem"], what: string): void {
    name.problem = problem;
    const fallback =
      name.lastGood === null
        ? "no address is known yet"
        : `using its last known address, ${formatAddresses(name.lastGood)}`;
    this.#deps.log.warn(`the DNS lookup of ${name.host} ${what}: ${fallback}`);
  }
}

/** Makes the same call as `net.connect`, because a preloaded module may have wrapped it. */
function querySystem(host: string): Promise<LookupAddress[]> {
  return new Promise((resolve, reject) => {
    dns.lookup(host, { all: true, hints: dns.ADDRCONFIG }, (error, addresses) => {
      if (error) reject(error);
      else resolve(addresses);
    });
  });
}

function formatAddresses(addresses: readonly LookupAddress[]): string {
  return addresses.map(({ address }) => address).join(" or ");
}
