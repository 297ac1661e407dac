/**
 * Reads the body of `POST /v1/txn`. It can have far more parts than any other body, so a large one
 * reserves memory for its structure, and is converted in slices.
 */
import type { FastifyRequest } from "fastify";
import { LONG_TXN_LENGTH_MAX, type Txn } from "../../core/kv/commands/operation.ts";
import { validateTxn } from "../../core/kv/commands/validate-txn.ts";
import { DEFAULT_JSON_LIMITS, exceedsFieldNames, type JsonShape } from "../../lib/json-scanner.ts";
import { INLINE_WORK_BYTES, workingMemoryBytes } from "../../net/request/limits.ts";
import type { RequestScope } from "../../net/request/scope.ts";
import {
  invalidJsonError,
  parseObject,
  scanBody,
  type ScannedBody,
  validateBody,
} from "../body.ts";
import { invalidParam } from "../errors.ts";
import { readCompare, readOperation, txnOutline } from "./txn-body.ts";

/** A comparison and an operation for each branch fit, with all their fields and long numbers. */
const JSON_LIMITS: JsonShape = {
  ...DEFAULT_JSON_LIMITS,
  parts: 40 * LONG_TXN_LENGTH_MAX,
  outside: 150 * LONG_TXN_LENGTH_MAX,
};
/** Several times as many as a transaction has. */
const FIELD_NAMES_MAX = 100;
/** A byte outside of strings becomes objects, which take as much memory as this many in strings. */
const STRUCTURE_WEIGHT = 8;
const ITEMS_PER_SLICE = 256;
const WORK = "a large transaction";

/** Rejects with HttpError or ServiceError. */
export async function readTxn(request: FastifyRequest, scope: RequestScope): Promise<Txn> {
  const body = scanBody(request, JSON_LIMITS);
  const isLarge = body.outside > INLINE_WORK_BYTES;
  if (isLarge) await prepareToParse(body, scope);
  const lists = validateBody(txnOutline, parseObject(body));
  async function read<Item>(
    name: keyof typeof lists,
    readItem: (item: unknown, path: readonly PropertyKey[]) => Item,
  ): Promise<Item[]> {
    const items: Item[] = [];
    for (const [at, item] of lists[name].entries()) {
      if (isLarge && at % ITEMS_PER_SLICE === 0) await scope.nextSlice(WORK);
      items.push(readItem(item, [name, at]));
    }
    return items;
  }
  const txn = {
    compares: await read("compare", readCompare),
    success: await read("success", readOperation),
    failure: await read("failure", readOperation),
  };
  const problem = validateTxn(txn);
  if (problem !== null) throw invalidParam(problem);
  if (isLarge) await scope.nextSlice(WORK);
  return txn;
}

async function prepareToParse({ bytes, outside }: ScannedBody, scope: RequestScope): Promise<void> {
  await scope.nextSlice(WORK);
  if (exceedsFieldNames(bytes, FIELD_NAMES_MAX)) {
    throw invalidJsonError(`it has more than ${FIELD_NAMES_MAX} different field names`);
  }
  const dataBytes = bytes.length + STRUCTURE_WEIGHT * outside;
  await scope.reserve(workingMemoryBytes(dataBytes));
  await scope.nextSlice(WORK);
  scope.requireMemoryToParse(dataBytes);
}
