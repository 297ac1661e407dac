/** Downloads, decrypts and decodes the parts of a log archive, in order. */
import { buffer } from "node:stream/consumers";
import type { Entry } from "../core/raft/entry.ts";
import { must } from "../lib/assert.ts";
import { MalformedError, NewerFormatError } from "../lib/bytes.ts";
import { OperatorError } from "../lib/operator-error.ts";
import { archiveFolder, decodePart, type Part, type Place } from "./archive-format.ts";
import type { Identities } from "./decryption.ts";
import { reasonOf } from "./target.ts";
import type { Timeline } from "./timelines.ts";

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

/** Reads the parts of one generation that have entries after `place`. */
export function readPartsAfter(
  timeline: Timeline,
  { generation, index }: Place,
  identities: Identities,
): AsyncIterable<ReadPart> {
  const isAfter = (part: Part): boolean => part.generation === generation && part.index > index;
  return readParts(timeline, timeline.listing.parts.filter(isAfter), identities);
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
      if (next.offset - offset > AHEAD.bytes) break;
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
