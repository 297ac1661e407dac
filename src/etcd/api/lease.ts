/** etcd's Lease service. */
import { randomInt } from "node:crypto";
import type { Key } from "../../core/kv/mvcc/key.ts";
import type { LeaseId } from "../../core/kv/mvcc/version.ts";
import { must } from "../../lib/assert.ts";
import type { Call } from "../../net/request/call.ts";
import type { Backend } from "./backend.ts";
import type { Exchange, Handlers } from "./exchange.ts";
import { encodeMessage, toEtcdLeaseId, toStoreLeaseId } from "./messages.ts";
import {
  type Lease,
  type LeaseKeepAliveRequestSchema,
  LeaseKeepAliveResponseSchema,
} from "../proto/etcd_pb.ts";
import { etcdError } from "./errors.ts";
import { RepeatedRenewals } from "./repeated-renewals.ts";
import { listMemoryBytes } from "../../net/request/limits.ts";
import { type Encoding, listResponse, withHeader } from "./encoding.ts";
import type { FieldWriter } from "../files/protobuf.ts";

/** The TTL bounds of etcd's default settings, in seconds. */
export const TTL_MIN = 2;
export const TTL_MAX = 9_000_000_000;
/** Generated lease ids have 48 bits. The HTTP API numbers its leases from 1. */
const ID_MIN = 2 ** 47;
/** Keys per page when listing a lease's keys. The first page needs no memory reservation. */
const PAGE_KEYS = { first: 500, later: 10_000 } as const;

export function leaseHandlers(backend: Backend): Handlers<typeof Lease> {
  return {
    async leaseGrant({ TTL, ID }, { call }) {
      const seconds = Math.max(TTL_MIN, Number(TTL));
      if (seconds > TTL_MAX) throw etcdError("leaseTtlTooLarge");
      const id = ID === 0n ? randomLeaseId() : toStoreLeaseId(ID);
      const grant = { type: "grant", id, ttlMs: seconds * 1_000 } as const;
      const done = await backend.service.write(grant, call);
      const lease = must(done.leases?.[0], "the grant returned no lease");
      const header = backend.header(done.revision);
      return { header, ID: toEtcdLeaseId(lease.id), TTL: BigInt(seconds) };
    },

    async leaseRevoke({ ID }, { call }) {
      const done = await backend.service.write({ type: "revoke", id: toStoreLeaseId(ID) }, call);
      return { header: backend.header(done.revision) };
    },

    leaseKeepAlive: (exchange) => keepAlive(backend, exchange),

    async leaseTimeToLive({ ID, keys }, { call }) {
      const { service } = backend;
      const id = toStoreLeaseId(ID);
      const found = await service.reads.lease(id, null, call);
      const header = backend.header();
      if (found === null) return { header, ID, TTL: -1n };
      const { ttlMs, deadline } = found.lease;
      const leftMs = Math.max(0, deadline - service.clusterTime);
      const names = keys ? await keysOf(backend, id, call) : [];
      const out = withHeader(header);
      out.number(2, id);
      out.number(3, Math.floor(leftMs / 1_000));
      out.number(4, grantedSeconds(ttlMs));
      return (function* (): Encoding {
        yield* out.list(names, (to, key) => to.bytes(5, key));
        return out.finish();
      })();
    },

    async leaseLeases(_request, { call }) {
      const found = await backend.service.reads.leases(1, Number.POSITIVE_INFINITY, call);
      return listResponse(backend.header(), found, (out, { id }) => out.message(2, idFields, id));
    },
  };
}

/**
 * Random, so that ids are not reused after a restore. etcd clients put lease ids into key names.
 */
export function randomLeaseId(): number {
  return ID_MIN + randomInt(ID_MIN);
}

/** The HTTP API grants TTLs below a second, but etcd's clients take 0 for an expired lease. */
function grantedSeconds(ttlMs: number): number {
  return Math.max(1, Math.floor(ttlMs / 1_000));
}

function idFields(out: FieldWriter, id: LeaseId): void {
  out.number(1, id);
}

async function keysOf(backend: Backend, id: LeaseId, call: Call): Promise<readonly Key[]> {
  const keys: Key[] = [];
  for (let after: Key | null = null; ; ) {
    const entries = after === null ? PAGE_KEYS.first : PAGE_KEYS.later;
    await call.scope?.reserve(listMemoryBytes(keys.length + entries));
    const page = await backend.service.reads.lease(
      id,
      { after, entries, bytes: Number.POSITIVE_INFINITY },
      call,
    );
    if (page === null) return keys;
    keys.push(...page.keys);
    after = page.keys.at(-1) ?? null;
    if (!page.more) return keys;
  }
}

/** Renews a lease for each request. The responses come in the order of the requests. */
function keepAlive(backend: Backend, exchange: Exchange<typeof LeaseKeepAliveRequestSchema>): void {
  let last: Promise<void> = Promise.resolve();
  // This stays null unless there is a rate limit.
  let repeats: RepeatedRenewals | null = null;
  exchange.exemptFromRateLimit(({ ID }) => {
    repeats ??= new RepeatedRenewals(exchange.scope.layer.scheduler.clock, exchange.scope);
    return repeats.onRequest(ID);
  });
  // A short lease would expire while its renewal waits here, so send the client to another node.
  // Avoid the "no leader" error: it makes etcd's Go client stop renewing some leases.
  const giveUp = () => exchange.scope.fail(etcdError("leaderChanged"));
  const renew = async (ID: bigint) => {
    const header = backend.header();
    const { service } = backend;
    const { call, needsLeader } = exchange;
    const stopMonitoring = needsLeader ? service.leaderLoss.whenSilent(() => giveUp()) : undefined;
    const lease = await service.renew(toStoreLeaseId(ID), call).finally(stopMonitoring);
    const TTL = lease === null ? 0n : BigInt(grantedSeconds(lease.ttlMs));
    repeats?.onAnswer(ID, Number(TTL) * 1_000);
    return { header, ID, TTL };
  };
  exchange.receive(
    ({ ID }) => {
      const renewed = renew(ID);
      const send = async () =>
        void exchange.send(encodeMessage(LeaseKeepAliveResponseSchema, await renewed));
      // The rejection is handled later, in request order.
      renewed.catch(() => {});
      last = last.then(send, send);
      return last;
    },
    // A failed renewal has already ended the call.
    () =>
      last.then(
        () => exchange.end(null),
        () => {},
      ),
  );
}
