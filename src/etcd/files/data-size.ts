/** Estimates the size of etcd's data in Quorate, in one pass that keeps nothing in memory. */
import { etcdEquivalentBytes } from "../../core/kv/quota.ts";
import { FIXED_RULES } from "../../core/kv/rules.ts";
import { BoltReader, type ByteSource } from "./bolt-reader.ts";
import type { Steps } from "./key-scan.ts";

/** Upper bounds for keys, history and leases. Users and roles are small, and only estimated. */
export interface DataSize {
  /** The size in memory, as `--quota-bytes` counts it. */
  readonly memoryBytes: number;
  /** The size as `--quota-backend-bytes` counts it. */
  readonly backendBytes: number;
}

/** The minimum size of a put's record, apart from its key and value. */
const RECORD_OVERHEAD_BYTES = 8;

/** Throws MalformedError. */
export function* measureData(source: ByteSource): Steps<DataSize> {
  const bolt = new BoltReader(source);
  let memoryBytes = 0;
  function* measure(bucket: string, bytesOf: (recordBytes: number) => number): Steps<number> {
    let count = 0;
    for (const { value } of bolt.records(bucket)) {
      memoryBytes += bytesOf(value.length);
      count++;
      yield value.length;
    }
    return count;
  }
  const versions = yield* measure("key", (bytes) => {
    return FIXED_RULES.versionBytes + Math.max(0, bytes - RECORD_OVERHEAD_BYTES);
  });
  const leases = yield* measure("lease", () => FIXED_RULES.leaseBytes);
  yield* measure("authUsers", (bytes) => FIXED_RULES.userBytes + FIXED_RULES.grantBytes + bytes);
  yield* measure(
    "authRoles",
    (bytes) => FIXED_RULES.roleBytes + FIXED_RULES.permissionBytes + bytes,
  );
  return { memoryBytes, backendBytes: etcdEquivalentBytes(memoryBytes, { versions, leases }) };
}
