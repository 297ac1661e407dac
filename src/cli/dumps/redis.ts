/** Reads the string keys of Redis and Valkey dumps (RDB files). */
import { MalformedError } from "../../lib/bytes.ts";
import { InputError } from "../../lib/input-error.ts";
import type { DumpEntries, DumpEntry } from "./dump-entry.ts";
import { RdbReader } from "./rdb-reader.ts";

/** RDB opcodes that affect the import. A byte that is not an opcode is a value type. */
const OPCODE = { endsAtMs: 0xfc, endsAtSeconds: 0xfd, database: 0xfe, end: 0xff } as const;

/** The only value type that is imported. */
const STRING = 0;

/**
 * The layouts of the other value types, used to skip them. `s` is a string, `n` a length-encoded
 * number, a digit that many raw bytes, `m` module data, and `a` an array. A group in parentheses is
 * preceded in the file by its repeat count.
 */
const SKIPPED_TYPES: Readonly<Record<number, readonly [kind: string, parts: string]>> = {
  1: ["list", "(s)"],
  2: ["set", "(s)"],
  4: ["hash", "(ss)"],
  5: ["sorted set", "(s8)"],
  7: ["value of a module", "nm"],
  9: ["hash", "s"],
  10: ["list", "s"],
  11: ["set", "s"],
  12: ["sorted set", "s"],
  13: ["hash", "s"],
  14: ["list", "(s)"],
  15: ["stream", "(ss)nnn(snn(888n)(s8(88)))"],
  16: ["hash", "s"],
  17: ["sorted set", "s"],
  18: ["list", "(ns)"],
  19: ["stream", "(ss)nnnnnnnn(snnn(888n)(s8(88)))"],
  20: ["set", "s"],
  21: ["stream", "(ss)nnnnnnnn(snnn(888n)(s88(88)))"],
  // Valkey 9. Only release candidates of Redis used this number.
  22: ["hash", "(ss8)"],
  24: ["hash", "8(nss)"],
  25: ["hash", "8s"],
  26: ["stream", "(ss)nnnnnnnn(snnn(888n)(s88(88)))nn(s(snn))nn"],
  27: ["stream", "(ss)nnnnnnnn(snnn(888n)(s88(88))(88))nn(s(snn))nn"],
  28: ["array", "a"],
};

/** The first version that ends with a checksum. */
const CHECKSUM_VERSION = 5;

/** The layouts of opcodes that are skipped: file metadata, and hints such as LRU idle times. */
const SKIPPED_OPCODES: Readonly<Record<number, string>> = {
  0xf4: "nnn",
  0xf5: "s",
  0xf7: "nnnm",
  0xf8: "n",
  0xf9: "1",
  0xfa: "ss",
  0xfb: "nn",
};

/** Rejects with InputError if the file is not an RDB file, is corrupt, or has unknown types. */
export async function* readRedisDump(bytes: AsyncIterable<Uint8Array>): DumpEntries {
  try {
    yield* readEntries(new RdbReader(bytes));
  } catch (error) {
    if (!(error instanceof MalformedError)) throw error;
    throw new InputError(`cannot read the Redis dump: ${error.message}`);
  }
}

async function* readEntries(dump: RdbReader): DumpEntries {
  const magic = await dump.take(9);
  const [, version] = /^(?:REDIS|VALKEY)(\d+)$/.exec(magic.toString("latin1")) ?? [];
  if (version === undefined) throw new MalformedError("it is not an RDB file");
  let database = 0;
  let expiresAt: number | null = null;
  for (;;) {
    const opcode = await dump.byte();
    if (opcode === OPCODE.end) break;
    if (opcode === OPCODE.database) database = await dump.number();
    else if (opcode === OPCODE.endsAtMs) expiresAt = Number((await dump.take(8)).readBigInt64LE());
    else if (opcode === OPCODE.endsAtSeconds)
      expiresAt = 1_000 * (await dump.take(4)).readInt32LE();
    else if (opcode in SKIPPED_OPCODES) await skip(dump, SKIPPED_OPCODES[opcode] ?? "");
    else {
      const found = await readEntry(dump, { kind: opcode, database });
      const ttlMs = expiresAt === null ? undefined : expiresAt - Date.now();
      expiresAt = null;
      if ("skipped" in found || ttlMs === undefined) yield [found];
      else if (ttlMs > 0) yield [{ ...found, ttlMs }];
    }
  }
  if (Number(version) < CHECKSUM_VERSION) return;
  const computed = dump.checksum();
  const stored = (await dump.take(8)).readBigUInt64LE();
  // With `rdbchecksum no`, Redis writes 0.
  if (stored !== 0n && stored !== computed) throw new MalformedError("its checksum is wrong");
}

async function readEntry(
  dump: RdbReader,
  { kind, database }: { readonly kind: number; readonly database: number },
): Promise<DumpEntry> {
  const key = await dump.string();
  const text = key.toString();
  if (kind === STRING) {
    const value = await dump.string();
    return database === 0 ? { key, value } : { skipped: `${text} is in database ${database}` };
  }
  const [name, parts] = SKIPPED_TYPES[kind] ?? [];
  if (parts === undefined) throw new MalformedError(`${text} has a value of unknown kind ${kind}`);
  await skip(dump, parts);
  return { skipped: `${text} is ${name === "array" ? "an" : "a"} ${name}` };
}

/** Skips data with the given layout. */
async function skip(dump: RdbReader, parts: string): Promise<void> {
  for (let at = 0; at < parts.length; at++) {
    const part = parts[at];
    if (part === "s") await dump.string();
    else if (part === "n") await dump.number();
    else if (part === "m") await skipModule(dump);
    else if (part === "a") await skipArray(dump);
    else if (part !== "(") await dump.take(Number(part));
    else {
      const end = closingParenthesis(parts, at);
      const repeated = parts.slice(at + 1, end);
      for (let left = await dump.number(); left > 0; left--) await skip(dump, repeated);
      at = end;
    }
  }
}

/** Returns the index of the parenthesis that closes the one at `from`. */
function closingParenthesis(parts: string, from: number): number {
  let depth = 0;
  for (let at = from; ; at++) {
    if (parts[at] === "(") depth++;
    if (parts[at] === ")" && --depth === 0) return at;
  }
}

/**
 * Skips an array: a count, an optional insert position, and each element's index, type and value.
 */
async function skipArray(dump: RdbReader): Promise<void> {
  const count = await dump.number();
  if ((await dump.number()) !== 0) await dump.number();
  for (let left = count; left > 0; left--) {
    await dump.number();
    const parts = ["s", "8", "8", "s"][await dump.number()];
    if (parts === undefined) throw new MalformedError("an array has an element of unknown type");
    await skip(dump, parts);
  }
}

/** Skips module data: a sequence of typed fields that ends with type 0. */
async function skipModule(dump: RdbReader): Promise<void> {
  for (let type = await dump.number(); type !== 0; type = await dump.number()) {
    const parts = ["n", "n", "4", "8", "s"][type - 1];
    if (parts === undefined) throw new MalformedError(`a module has data of unknown type ${type}`);
    await skip(dump, parts);
  }
}
