/** Encodes a batch of the log in one step. */
import {
  type Batch,
  type BatchLocation,
  type EncodedBatch,
  encodeBatchInSlices,
} from "../../../src/core/storage/batch.ts";

export function encodeBatch(batch: Batch, location: BatchLocation): EncodedBatch {
  const slices = encodeBatchInSlices(batch, location);
  for (;;) {
    const step = slices.next();
    if (step.done === true) return step.value;
  }
}
