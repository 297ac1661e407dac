/** Mutations of single-key responses that imitate a faulty store. */
import type { Prng } from "../../support/prng.ts";
import type { AnyOperation, Operation, KeyResult } from "./history.ts";

/** Returns the mutated history, or null if no operation fits the mutation. */
export type Mutation = (
  operations: readonly AnyOperation[],
  random: Prng,
) => readonly AnyOperation[] | null;

export const KEY_MUTATIONS: Readonly<Record<string, Mutation>> = {
  "two reads are exchanged": (operations, random) => {
    const a = pick(operations, random, isGet);
    const b = a && pick(operations, random, isGetOf(a.key));
    if (!b || a.out?.value === b.out?.value) return null;
    return change(change(operations, a, { out: b.out }), b, { out: a.out });
  },
  "a read is answered from the past": (operations, random) => {
    const later = pick(operations, random, isGet);
    const older = operations.filter(isGet).find((read) => {
      const isOther = read.out?.version !== later?.out?.version;
      return read.key === later?.key && isOther && (read.return ?? 0) < later.call;
    });
    return older === undefined || !later ? null : change(operations, later, { out: older.out });
  },
  "a value from nowhere is read": (operations, random) => {
    const read = pick(operations, random, isGetOfExistingKey);
    return (
      read && change(operations, read, { out: { ...outOf(read), value: "nobody wrote this" } })
    );
  },
  "an acknowledged put is lost": (operations, random) => {
    const read = pick(operations, random, isGetOfExistingKey);
    if (!read) return null;
    const absent: KeyResult = { version: 0, value: null, storeRevision: outOf(read).storeRevision };
    return change(operations, read, { out: absent });
  },
  "a refusal is a success": (operations, random) => {
    const put = pick(operations, random, isPutRefused);
    if (!put) return null;
    const { version, storeRevision = 0 } = outOf(put);
    const out = { version: version + 1, revision: storeRevision + 1 };
    return change(operations, put, { outcome: "ok", out });
  },
  "a success is a refusal": (operations, random) => {
    const put = pick(operations, random, isConditionalPut);
    if (!put) return null;
    const { version, revision = 1 } = outOf(put);
    const out = { version: version - 1, storeRevision: revision - 1 };
    return change(operations, put, { outcome: "refused", out });
  },
  "a version is told twice": (operations, random) => {
    const a = pick(operations, random, isAppliedPut);
    const b = a && pick(operations, random, isPutOf(a.key));
    if (!b || outOf(a).version === outOf(b).version) return null;
    return change(operations, b, { out: { ...outOf(b), version: outOf(a).version } });
  },
  "a delete found nothing": (operations, random) => {
    const found = pick(operations, random, (each): each is Operation => {
      return each.op === "delete" && each.out?.deleted === 1;
    });
    if (!found) return null;
    const storeRevision = (outOf(found).revision ?? 1) - 1;
    return change(operations, found, { out: { version: 0, deleted: 0, storeRevision } });
  },
  "an answer came before": (operations, random) => {
    const operation = pick(operations, random, isSuccessfulKeyOperation);
    if (!operation) return null;
    const shift = 60;
    const end = (operation.return ?? 0) - shift;
    return change(operations, operation, { call: operation.call - shift, return: end });
  },
  "an increment is lost": (operations, random) => {
    const counted = pick(operations, random, (each): each is Operation => {
      return each.op === "increment" && (each.out?.version ?? 0) > 1;
    });
    if (!counted) return null;
    const out = outOf(counted);
    const value = String(Number(out.value) - (counted.in.by ?? 0));
    return change(operations, counted, { out: { ...out, value } });
  },
  "a lease ends early": (operations, random) => {
    const reads = operations.filter(isGetOfExistingKey).filter((read) => {
      const put = operations.find((each) => isAppliedPut(each) && isReadBy(each, read));
      const expire = operations.find((each) => {
        return each.op === "expire" && put?.op === "put" && each.in.lease === put.in.lease;
      });
      return expire !== undefined && (read.return ?? 0) < expire.call;
    });
    const [read] = reads.length === 0 ? [] : [random.pick(reads)];
    if (read === undefined) return null;
    const { storeRevision = 0 } = outOf(read);
    return change(operations, read, { out: { version: 0, value: null, storeRevision } });
  },
};

/** Picks a random matching operation, or returns null if there is none. */
export function pick<Kind extends AnyOperation>(
  operations: readonly AnyOperation[],
  random: Prng,
  isWanted: (operation: AnyOperation) => operation is Kind,
): Kind | null {
  const found = operations.filter(isWanted);
  return found.length === 0 ? null : random.pick(found);
}

export function change<Kind extends AnyOperation>(
  operations: readonly AnyOperation[],
  which: Kind,
  fields: Partial<Kind>,
): readonly AnyOperation[] {
  return operations.map((each) => (each === which ? { ...each, ...fields } : each));
}

function outOf(operation: Operation): KeyResult {
  return operation.out ?? { version: 0 };
}

function isGet(each: AnyOperation): each is Operation {
  return each.op === "get";
}

function isGetOfExistingKey(each: AnyOperation): each is Operation {
  return each.op === "get" && outOf(each).version > 0;
}

function isGetOf(key: string) {
  return (each: AnyOperation): each is Operation => isGet(each) && each.key === key;
}

function isAppliedPut(each: AnyOperation): each is Operation {
  return each.op === "put" && each.outcome === "ok";
}

function isPutOf(key: string) {
  return (each: AnyOperation): each is Operation => isAppliedPut(each) && each.key === key;
}

function isPutRefused(each: AnyOperation): each is Operation {
  return each.op === "put" && each.outcome === "refused";
}

function isConditionalPut(each: AnyOperation): each is Operation {
  return isAppliedPut(each) && each.in.ifVersion !== undefined;
}

function isSuccessfulKeyOperation(each: AnyOperation): each is Operation {
  return "key" in each && each.outcome === "ok";
}

function isReadBy(put: Operation, read: Operation): boolean {
  return put.key === read.key && put.out?.revision === read.out?.revision;
}
