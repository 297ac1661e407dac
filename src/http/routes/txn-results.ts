/** Serializes the results of transaction operations for JSON responses. */
import type { OperationResult } from "../../core/kv/commands/result.ts";
import { unreachable } from "../../lib/assert.ts";
import { serializeItem, serializeMetadata } from "./serializers.ts";
import { LazyArray } from "../incremental-json.ts";

/** All lists are serialized lazily, because results can be large. */
export function serializeResults(results: readonly OperationResult[]): LazyArray<OperationResult> {
  return new LazyArray(results, serializeResult);
}

function serializeResult(result: OperationResult): unknown {
  switch (result.type) {
    case "put": {
      const { current, previous } = result;
      const prev = previous !== null && { prev: serializeItem(previous) };
      return { put: { ...serializeMetadata(current), ...prev } };
    }
    case "delete": {
      const { deleted, previous } = result;
      const prev = previous.length > 0 && { prev: new LazyArray(previous, serializeItem) };
      return { delete: { deleted, ...prev } };
    }
    case "get": {
      const { items, count, more } = result;
      return { get: { items: new LazyArray(items, serializeItem), count, more } };
    }
    case "increment":
      return { increment: { value: result.value, ...serializeMetadata(result.current) } };
    case "txn": {
      const { succeeded, results } = result;
      return { txn: { succeeded, results: serializeResults(results) } };
    }
    default:
      return unreachable(result);
  }
}
