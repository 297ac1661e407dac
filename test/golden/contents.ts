/** Reads the contents of a golden cluster, which every later version must report identically. */
import { z } from "zod";
import { call } from "../support/client.ts";

/** A request with an `Idempotency-Key`, whose stored response must be replayed. */
export const REPEATED = { key: "golden-visit", path: "/v1/kv/visits/increment", by: 5 } as const;

const contents = z.strictObject({
  /** The program version that wrote the directories. */
  version: z.string(),
  revision: z.number(),
  compact_revision: z.number(),
  /** The result of `/v1/admin/hash` at that revision. */
  hash: z.string(),
  /** The metadata of each key. `ends` marks a key with a TTL, whose remaining time varies. */
  keys: z.array(z.record(z.string(), z.unknown())),
  /** A key's value at an earlier revision. */
  past: z.strictObject({ key: z.string(), revision: z.number(), value: z.string() }),
  leases: z.array(
    z.strictObject({ id: z.number(), ttl_ms: z.number(), keys: z.array(z.string()) }),
  ),
  members: z.array(
    z.strictObject({
      name: z.string(),
      role: z.string(),
      peer_url: z.string(),
      incarnation: z.string(),
      since: z.number(),
    }),
  ),
});

export type Contents = z.output<typeof contents>;

const expected = contents.extend({
  /**
   * The digest of the first `commands` commands and their results. All versions must compute the
   * same digest, because nodes compare their digests.
   */
  digest: z.object({ commands: z.number(), chain: z.string() }),
});

/** The content of `expected.json`. */
export type Expected = z.output<typeof expected>;

/** Parses `expected.json`, and throws if it is invalid. */
export function readExpected(text: string): Expected {
  return expected.parse(JSON.parse(text));
}

/** Reads the contents and the digest of an idle node. */
export async function expectedOf(url: string, past: Contents["past"]): Promise<Expected> {
  const { digest } = await getJson(url, "/v1/status");
  return expected.parse({ ...(await contentsOf(url, past)), digest });
}

/** Reads the contents of the node at `url`, which must be idle. */
export async function contentsOf(url: string, past: Contents["past"]): Promise<Contents> {
  const status = await getJson(url, "/v1/status");
  const { hash, revision } = await getJson(url, "/v1/admin/hash?consistency=stale");
  // The hash covers the values.
  const list = await getJson(url, "/v1/kv?prefix=&consistency=stale&keys_only");
  const keys = (list["items"] as Contents["keys"]).map(({ ttl_ms: ttlMs, ...known }) => {
    return ttlMs === undefined ? known : { ...known, ends: true };
  });
  const earlier = await getJson(url, `/v1/kv/${past.key}?revision=${past.revision}`);
  const ids = new Set(keys.flatMap(({ lease }) => (typeof lease === "number" ? [lease] : [])));
  const leases = await Promise.all(
    [...ids].map(async (id) => {
      const { ttl_ms, keys: names } = await getJson(url, `/v1/leases/${id}?keys`);
      return { id, ttl_ms, keys: names };
    }),
  );
  const { members } = await getJson(url, "/v1/cluster");
  return contents.parse({
    version: status["version"],
    revision,
    compact_revision: status["compact_revision"],
    hash,
    keys,
    past: { ...past, value: earlier["value"] },
    leases,
    members: (members as Contents["members"]).map((member) => {
      const { name, role, peer_url, incarnation, since } = member;
      return { name, role, peer_url, incarnation, since };
    }),
  });
}

async function getJson(url: string, path: string): Promise<Readonly<Record<string, unknown>>> {
  const { status, body } = await call(url + path);
  if (status !== 200) throw new Error(`${path}: ${status} ${JSON.stringify(body)}`);
  return body;
}
