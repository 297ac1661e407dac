/**
 * The rules for names. A name is a key without the prefix, or a path below the folder. It is a byte
 * string, with one character per byte, because neither keys nor file names need be UTF-8.
 */
import { Buffer, isUtf8 } from "node:buffer";
import { byteStringToText } from "../../lib/buffer.nodejs.ts";
import { LOCK_REASONS } from "../steps/step-preview.ts";

/** Why a key is not written as a file. */
export const SKIP_REASONS = {
  ...LOCK_REASONS,
  invalid_path: "its name has an empty, . or .. segment",
  reserved: ".git and names that begin with .quorate are reserved",
  invalid_name: "its name has a NUL or invalid UTF-8, or the file system refuses it",
  too_long: "its name is too long, or nested too deeply, for a file",
  folder_value: "it ends with a slash, but has a value",
  has_children: "other keys need its name for a folder",
  in_the_way: "a link, file or folder is in its way, which only --delete removes",
  protected: "something that --delete never removes is in its way",
  drops_rule: "it stops ignoring a local file: move that file, or add --include-ignored",
  collision: "this file system does not tell its name from another one",
} as const;

export type SkipReason = keyof typeof SKIP_REASONS;

const SEGMENT_BYTES_MAX = 255;
/** Folders are compared by recursion, and a key could have 2,000 segments. */
const SEGMENTS_MAX = 256;
const NOT_ASCII = /[\x80-\xff]/;

/** Whether a segment of a name is never written or deleted. */
export function isReserved(segment: string): boolean {
  return segment === ".git" || segment.startsWith(".quorate");
}

/** Also true for spellings such as `.GIT`, which some file systems take for a reserved name. */
export function resemblesReserved(segment: string): boolean {
  return (segment.startsWith(".") || NOT_ASCII.test(segment)) && isReserved(fold(segment));
}

/** Maps the spellings that a file system may take for one name to the same text. */
export function fold(segment: string): string {
  const text = byteStringToText(segment).replace(/\p{Default_Ignorable_Code_Point}/gu, "");
  return text.toUpperCase().toLowerCase().normalize("NFD");
}

/** Returns why no folder can hold a name, or null. A folder's name ends with a slash. */
export function problemOfName(name: string): SkipReason | null {
  const isInvalid = NOT_ASCII.test(name) && !isUtf8(Buffer.from(name, "latin1"));
  if (isInvalid || name.includes("\0")) return "invalid_name";
  if (isTooDeep(name)) return "too_long";
  for (const segment of segmentsOf(name)) {
    if (segment === "" || segment === "." || segment === "..") return "invalid_path";
    if (resemblesReserved(segment)) return "reserved";
    if (segment.length > SEGMENT_BYTES_MAX) return "too_long";
  }
  return null;
}

export function isTooDeep(name: string): boolean {
  return name.length > SEGMENTS_MAX && segmentsOf(name).length > SEGMENTS_MAX;
}

/** The empty name is the folder itself, and has no segments. */
export function segmentsOf(name: string): string[] {
  const segments = name.split("/");
  return segments.at(-1) === "" ? segments.slice(0, -1) : segments;
}

export function isFolderName(name: string): boolean {
  return name === "" || name.endsWith("/");
}
