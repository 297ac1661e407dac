/** What this node does for its clients, by whichever front end they ask. */
import { Histogram } from "../lib/histogram.ts";

/** As etcd's first bound for requests. */
const FIRST_MS = 0.5;

export class Load {
  /** From the request of a write until it is applied here. */
  readonly writes = new Histogram(FIRST_MS);
  /** Until this node's state is new enough to answer the read. */
  readonly reads = new Histogram(FIRST_MS);
  /** Writes that a client was told have failed, or may have. */
  failedWrites = 0;
  /** Writes that are not applied yet. */
  writesUnderWay = 0;
}
