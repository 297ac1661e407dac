/**
 * Finds out whether etcd's v2 store still has keys of clients, from a snapshot and the later log.
 *
 * The log does not record whether a request succeeded. Every write therefore counts as creating its
 * key, and only an unconditional delete counts as removing it.
 */
import { DecodedMessage } from "./protobuf.ts";
import { Entry, type WalRecord } from "./wal.ts";

/** The field of etcdserverpb.InternalRaftRequest with a request of the v2 API. */
export const V2_FIELD = 2;
/** Fields of etcdserverpb.Request. */
const Field = { method: 2, path: 3, dir: 5, prevValue: 6, prevIndex: 7, recursive: 12 } as const;
/** The keys of clients are in this folder. */
const CLIENT_FOLDER = "/1/";

interface Change {
  readonly index: number;
  readonly type: "put" | "delete" | "delete-folder";
  readonly path: string;
}

/** The request of the v2 API in an entry, or null. It is either the whole entry or one field. */
export function v2RequestIn(request: DecodedMessage): DecodedMessage | null {
  if (!request.present.includes(V2_FIELD)) return null;
  return /^[A-Z]*$/.test(request.string(V2_FIELD)) ? request : request.message(V2_FIELD);
}

/** Collects the records of a log that change keys of the v2 API. */
export class V2Log {
  readonly #changes: Change[] = [];

  /** Yields all records unchanged. Throws MalformedError. */
  *collect(records: Iterable<WalRecord>): Generator<WalRecord, void> {
    for (const record of records) {
      if (record.type === "entry") {
        while ((this.#changes.at(-1)?.index ?? 0) >= record.index) this.#changes.pop();
        const change = record.kind === Entry.request ? changeIn(record.data) : null;
        if (change !== null) this.#changes.push({ ...change, index: record.index });
      }
      yield record;
    }
  }

  /** Whether a key remains, given the paths of the keys in the snapshot of entry `index`. */
  hasKeysAfter(index: number, paths: readonly string[]): boolean {
    const deleted = new Set<string>();
    const deletedFolders = new Set<string>();
    const remains = (path: string): boolean =>
      !deleted.has(path) && !ancestorsOf(path).some((folder) => deletedFolders.has(folder));
    for (const { type, path } of this.#changes.filter((each) => each.index > index).reverse()) {
      if (type === "put" && remains(path)) return true;
      if (type !== "put") deleted.add(path);
      if (type === "delete-folder") deletedFolders.add(path);
    }
    return paths.some(remains);
  }
}

function changeIn(data: Uint8Array): Omit<Change, "index"> | null {
  const request = v2RequestIn(new DecodedMessage(data));
  if (request === null) return null;
  const path = Buffer.from(request.bytes(Field.path)).toString();
  if (!path.startsWith(CLIENT_FOLDER)) return null;
  const method = request.string(Field.method);
  if (method === "DELETE") {
    if (request.string(Field.prevValue) !== "" || request.uint64(Field.prevIndex) !== 0)
      return null;
    return { type: request.number(Field.recursive) > 0 ? "delete-folder" : "delete", path };
  }
  if (request.number(Field.dir) > 0) return null;
  if (method === "PUT") return { type: "put", path };
  // The store chooses the name of such a key, so only the delete of its folder is recognized.
  return method === "POST" ? { type: "put", path: `${path}/` } : null;
}

function ancestorsOf(path: string): string[] {
  return [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index));
}
