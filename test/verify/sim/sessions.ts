/**
 * Long-lived clients that span crashes and elections. One checks that retried increments apply
 * exactly once, and the other that a lease never expires early.
 */
import { assert, must } from "../../../src/lib/assert.ts";
import { byteStringToBytes } from "../../../src/lib/bytes.ts";
import type { Prng } from "../../support/prng.ts";
import type { PlainCommand } from "../../../src/core/kv/commands/command.ts";
import { type Key, keyFromBytes } from "../../../src/core/kv/mvcc/key.ts";
import type { SuccessResult } from "../../../src/core/kv/commands/result.ts";
import { type Call, callWithTimeout } from "../../../src/net/request/call.ts";
import type { LeaseId } from "../../../src/core/kv/mvcc/version.ts";
import { ServiceError } from "../../../src/net/request/errors.ts";
import type { KvService } from "../../../src/service/kv-service.ts";
import type { EventQueue } from "./events.ts";
import type { SimNode } from "./sim-node.ts";
import type { SimServices } from "./sim-service.ts";
import type { RareStateCounter } from "./rare-state-counter.ts";

const TIMEOUT_MS = 700;
/** The client's own timeout, because a dead node never responds. */
const CLIENT_TIMEOUT_MS = 1_000;
const TTL_MS = 1_500;
const RENEW_MS = 300;
/** The fastest clock rate of any node. */
const RATE_MAX = 1.25;

export interface SessionsDeps {
  readonly events: EventQueue;
  readonly random: Prng;
  readonly nodes: readonly SimNode[];
  readonly services: SimServices;
  readonly sometimes: RareStateCounter;
}

type Request<Result> = (service: KvService, call: Call) => Promise<Result>;

/** Runs one counter client and one lease client for the whole simulation. */
export class Sessions {
  private readonly deps: SessionsDeps;
  private requests = 0;
  private count = 0;
  private readonly counter = keyNamed("counter");
  private readonly leased = keyNamed("leased");
  private isStopped = false;
  private lacksRoom = false;
  private failure: Error | null = null;

  constructor(deps: SessionsDeps) {
    this.deps = deps;
    const failed = (error: unknown) => {
      this.failure ??= error as Error;
    };
    this.runCounter().catch(failed);
    this.holdLease().catch(failed);
  }

  /** Throws the first violation that a client has found. */
  check(): void {
    if (this.failure !== null) throw this.failure;
  }

  stop(): void {
    this.isStopped = true;
  }

  /**
   * Increments a counter in a loop. Each result must be the previous one plus 1, despite retries.
   */
  private async runCounter(): Promise<void> {
    const operation = { type: "increment", key: this.counter, by: 1, initial: 0 } as const;
    const command = { type: "txn", compares: [], success: [operation], failure: [] } as const;
    while (!this.isStopped) {
      const result = await this.write(command);
      if (result === null) return;
      const [counted] = result.txn?.results ?? [];
      assert(counted?.type === "increment", "expected an increment result");
      this.count += 1;
      const { value } = counted;
      assert(value === this.count, () => `the counter is ${value} after ${this.count} increments`);
      if (result.isReplay === true) this.deps.sometimes.saw("a retry got a cached response");
      await this.pause(this.deps.random.between(1, 200));
    }
  }

  /** Grants and renews leases. After a renewal, the lease's key must exist for a full TTL. */
  private async holdLease(): Promise<void> {
    while (!this.isStopped) {
      const granted = await this.write({ type: "grant", id: 0, ttlMs: TTL_MS });
      if (granted === null) return;
      const { id } = must(granted.leases?.[0], "no lease was granted");
      if (await this.putWithLease(id)) await this.renewUntilExpired(id);
    }
  }

  /** Returns false if the lease has already expired. */
  private async putWithLease(id: LeaseId): Promise<boolean> {
    const put = { type: "put", key: this.leased, value: byteStringToBytes("v") } as const;
    const hangs = { lease: { kind: "lease", id }, conditions: [] } as const;
    try {
      return (await this.write({ ...put, ...hangs, returnPrevious: false })) !== null;
    } catch (error) {
      if (error instanceof ServiceError && error.code === "LEASE_NOT_FOUND") return false;
      throw error;
    }
  }

  /** Renews the lease until it expires. */
  private async renewUntilExpired(id: LeaseId): Promise<void> {
    const { events, random, sometimes } = this.deps;
    let safeUntil = Number.NEGATIVE_INFINITY;
    while (!this.isStopped) {
      const sentAt = events.now;
      const renewed = await this.send((service, call) => service.renew(id, call));
      if (renewed === null) {
        assert(events.now >= safeUntil, "a lease that was renewed ended early");
        return sometimes.saw("a lease ended");
      }
      if (renewed !== "failed") safeUntil = sentAt + TTL_MS / RATE_MAX;
      await this.checkLeasedKey(() => safeUntil);
      // Sometimes pause for longer than the TTL, so that leases do expire.
      await this.pause(random.chance(5) ? 3 * TTL_MS : random.between(RENEW_MS / 2, RENEW_MS));
    }
  }

  private async checkLeasedKey(safeUntil: () => number): Promise<void> {
    const options = { consistency: "linearizable", maxStaleMs: null, minRevision: null } as const;
    const reading = await this.send((service, call) =>
      service.reads.get(this.leased, null, { ...call, ...options }),
    );
    if (reading === "failed" || this.deps.events.now >= safeUntil()) return;
    assert(reading.found !== null, "a key whose lease was renewed is gone");
  }

  /** Retries on random nodes until the write succeeds. Returns null if the run ends first. */
  private async write(command: PlainCommand): Promise<SuccessResult | null> {
    const idempotencyKey = `request-${++this.requests}`;
    while (!this.isStopped) {
      const result = await this.send((service, call) => {
        return service.write(command, { ...call, idempotencyKey });
      });
      if (result !== "failed") {
        if (this.lacksRoom) this.deps.sometimes.saw("space became available again");
        this.lacksRoom = false;
        return result;
      }
      await this.pause(this.deps.random.between(1, 100));
    }
    return null;
  }

  /** Sends one request to a random node. Rejects if the error is not retryable. */
  private send<Result>(request: Request<Result>): Promise<Result | "failed"> {
    const { events, random, nodes, services } = this.deps;
    const node = must(nodes[random.below(nodes.length)], "there is no node");
    return new Promise((resolve, reject) => {
      const end = (answer: Result | "failed") => {
        services.hasSettled = true;
        resolve(answer);
      };
      events.after(CLIENT_TIMEOUT_MS, () => end("failed"));
      node.run(node.generation, () => {
        const service = services.serviceOf(node);
        if (service === null) return;
        services.hasSettled = true;
        const call = callWithTimeout(TIMEOUT_MS, services.clockOf(node));
        request(service, call).then(resolve, (error: Error) => {
          if (!isRetryable(error)) return reject(error);
          if (error.code === "NO_SPACE") this.noteRefused();
          resolve("failed");
        });
      });
    });
  }

  private noteRefused(): void {
    this.lacksRoom = true;
    this.deps.sometimes.saw("a write was refused for lack of space");
  }

  private pause(ms: number): Promise<void> {
    const { events, services } = this.deps;
    return new Promise((resolve) => {
      events.after(ms, () => {
        services.hasSettled = true;
        resolve();
      });
    });
  }
}

/** Whether a retry may succeed. The idempotency key makes a retry safe. */
function isRetryable(error: Error): error is ServiceError {
  if (!(error instanceof ServiceError)) return false;
  return error.retryable || error.outcome === "unknown" || error.code === "NO_SPACE";
}

function keyNamed(name: string): Key {
  return keyFromBytes(byteStringToBytes(`session/${name}`));
}
