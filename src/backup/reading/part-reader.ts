/** Downloads, decrypts and decodes the parts of a log archive, in order. */
import { buffer } from "node:stream/consumers";
import type { Entry } from "../../core/raft/entry.ts";
import { must } from "../../lib/assert.ts";
import { MalformedError, NewerFormatError } from "../../lib/bytes.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import {
  archiveFolder,
  beginsFork,
  comparePoints,
  decodePart,
  type EntryId,
  fingerprintOf,
  type Listing,
  type Part,
  type Place,
} from "../layout/archive-format.ts";
import type { Identities } from "./decryption.ts";
import { reasonOf } from "../targets/target.ts";
import type { Timeline } from "../layout/timelines.ts";

/** Parts are downloaded ahead within these limits, as each takes a round trip. */
const AHEAD = { parts: 8, bytes: 32 * 1024 * 1024 };

export interface ReadPart {
  readonly part: Part;
  readonly file: string;
  /** Empty if there is a problem. */
  readonly entries: readonly Entry[];
  /** The writer's state digest after the last entry. */
  readonly digest: string | null;
  readonly bytes: number;
  /** Why the part cannot be read, or null. */
  readonly problem: OperatorError | null;
}

/**
 * The parts that may continue a log after `place`, by their last index. Another generation can
 * continue it too: a node begins one if it lacks entries, which its peers may then still archive.
 */
export function partsAfter({ parts, starts }: Listing, { generation, index }: Place): Part[] {
  const later = parts.filter((part) => part.index > index);
  let reached = index;
  return later
    .sort((one, other) => one.index - other.index)
    .filter((part) => {
      const isFork = part.generation > generation && beginsFork(starts, part.generation);
      const fits = part.first <= reached + 1 && !isFork;
      if (fits) reached = part.index;
      return fits || part.generation === generation;
    });
}

/** Reads the parts after the entry `meta`, but none that is from another log. */
export async function* readPartsAfter(
  timeline: Timeline,
  from: {
    readonly generation: number;
    readonly meta: EntryId;
    readonly store: { readonly bumpRevision: number };
  },
  identities: Identities,
): AsyncGenerator<ReadPart, void> {
  const { listing } = timeline;
  const own = new Set([from.generation]);
  let last = from.meta;
  // Two logs that agree in one entry agree in all earlier ones.
  function hasLast({ part, entries }: ReadPart): boolean {
    const entry = entries[last.index - part.first];
    if (entry !== undefined) return entry.term === last.term && entry.time === last.time;
    const fingerprint = fingerprintOf(last, from.store.bumpRevision);
    return [...listing.labels, ...listing.parts].some((each) => {
      return (
        comparePoints(each, { ...part, index: last.index }) === 0 &&
        each.fingerprint === fingerprint
      );
    });
  }
  const parts = partsAfter(listing, { generation: from.generation, index: last.index });
  for await (const read of readParts(timeline, parts, identities)) {
    const { generation, first } = read.part;
    if (!own.has(generation) && !hasLast(read)) continue;
    own.add(generation);
    if (first <= last.index + 1) last = read.entries.at(-1) ?? last;
    yield read;
  }
}

export async function* readParts(
  { target, cluster }: Timeline,
  parts: readonly Part[],
  identities: Identities,
): AsyncGenerator<ReadPart, void> {
  async function read(part: Part): Promise<ReadPart> {
    const path = `${archiveFolder(cluster)}/${part.name}`;
    const file = `${target.text}/${path}`;
    try {
      const content = await buffer((await identities.open(await target.read(path), file)).pieces);
      return { part, file, ...decodePart(part, content), bytes: content.length, problem: null };
    } catch (error) {
      return { part, file, entries: [], digest: null, bytes: 0, problem: problemOf(file, error) };
    }
  }
  const started: Promise<ReadPart>[] = [];
  for (const [at, { offset }] of parts.entries()) {
    for (const next of parts.slice(at + started.length, at + AHEAD.parts)) {
      if (Math.abs(next.offset - offset) > AHEAD.bytes) break;
      started.push(read(next));
    }
    yield await must(started.shift(), "no archive file to download");
  }
}

function problemOf(file: string, cause: unknown): OperatorError {
  if (cause instanceof OperatorError) return cause;
  const isDamaged = cause instanceof MalformedError && !(cause instanceof NewerFormatError);
  const text = isDamaged
    ? `${file} is damaged (${cause.message})`
    : `cannot read ${file}: ${reasonOf(cause)}`;
  return new OperatorError(text, { cause });
}
