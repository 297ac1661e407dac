/** Latency and counts of this node's client requests, across both APIs. */
import { Histogram } from "../../lib/histogram.ts";

/** The first histogram bucket, the same as for etcd's request metrics. */
const FIRST_BUCKET_MS = 0.5;

export class ClientRequestStats {
  /** The time from receiving a write until this node has applied it. */
  readonly writes = new Histogram(FIRST_BUCKET_MS);
  /** The time that reads wait at the read barrier. */
  readonly reads = new Histogram(FIRST_BUCKET_MS);
  /** Writes that returned an error, including those with an unknown outcome. */
  failedWrites = 0;
  /** Writes that are not applied yet. */
  writesInFlight = 0;
}
