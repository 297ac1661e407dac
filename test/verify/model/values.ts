/**
 * Copies, renames and serializes a node's state by reflection, so that no field has to be listed.
 * Reflection cannot see fields whose names begin with `#`. Only `EntryList` has such fields.
 */
import type { Entry } from "../../../src/core/raft/entry.ts";
import { EntryList } from "../../../src/core/raft/entry-list.ts";

/** Immutable fields that all copies share. */
const SHARED: ReadonlySet<string> = new Set(["options"]);

/** A deep copy that shares only immutable values with the original. */
export function copyOf<T>(value: T): T {
  if (typeof value !== "object" || value === null || isEntry(value)) return value;
  if (value instanceof EntryList) return copyOfList(value) as T;
  if (Array.isArray(value)) return value.map((item: unknown) => copyOf(item)) as T;
  if (value instanceof Map) {
    return new Map([...value].map(([key, item]) => [key, copyOf<unknown>(item)])) as T;
  }
  if (value instanceof Set) return new Set(value) as T;
  const copy = Object.create(Object.getPrototypeOf(value)) as Record<string, unknown>;
  for (const [key, item] of Object.entries(value)) {
    copy[key] = SHARED.has(key) ? item : copyOf<unknown>(item);
  }
  return copy as T;
}

function copyOfList(entries: EntryList): EntryList {
  const copy = new EntryList();
  for (const entry of entries) copy.push(entry);
  return copy;
}

/** A deep copy with the node names replaced. Lists and maps stay sorted. */
export function renamed<T>(value: T, names: ReadonlyMap<unknown, unknown>): T {
  if (typeof value !== "object" || value === null) return (names.get(value) ?? value) as T;
  if (isEntry(value)) return value;
  if (value instanceof EntryList) return copyOfList(value) as T;
  if (Array.isArray(value)) {
    const items = value.map((item: unknown) => renamed(item, names));
    if (items.every(isNamed)) return items.sort((x, y) => byText(x.id, y.id)) as T;
    return (items.every((item) => typeof item === "string") ? items.sort() : items) as T;
  }
  if (value instanceof Map) {
    const pairs = [...(value as Map<unknown, unknown>)];
    const images = pairs.map(([k, v]) => [renamed(k, names), renamed(v, names)] as const);
    return new Map(images.sort(([a], [b]) => byText(a, b))) as T;
  }
  if (value instanceof Set) {
    const images = [...(value as Set<unknown>)].map((item) => renamed(item, names));
    return new Set(images.sort(byText)) as T;
  }
  const copy = Object.create(Object.getPrototypeOf(value)) as Record<string, unknown>;
  for (const [key, item] of Object.entries(value)) {
    copy[key] = SHARED.has(key) ? item : renamed<unknown>(item, names);
  }
  return copy as T;
}

/** Members of a configuration are ordered by name. */
function isNamed(item: unknown): item is { readonly id: string } {
  return typeof item === "object" && item !== null && "id" in item;
}

function byText(a: unknown, b: unknown): number {
  return String(a) < String(b) ? -1 : 1;
}

/** Serializes a value to a string that is equal exactly for equal values. */
export function describe(value: unknown): string {
  if (typeof value !== "object" || value === null) return String(value);
  if (isEntry(value)) return describeEntry(value);
  if (value instanceof EntryList) return describe([...value]);
  if (Array.isArray(value)) return `[${value.map(describe).join()}]`;
  if (value instanceof Map) {
    return `<${[...value]
      .map(([key, item]) => `${key}:${describe(item)}`)
      .sort()
      .join()}>`;
  }
  if (value instanceof Set) return `<${[...(value as Set<unknown>)].map(String).sort().join()}>`;
  let text = "{";
  for (const [key, item] of Object.entries(value)) {
    if (!SHARED.has(key)) text += `${key}=${describe(item)},`;
  }
  return `${text}}`;
}

/** Includes the content, because a bug can create different entries with one index and term. */
export function describeEntry({ term, kind, data }: Entry): string {
  return kind === "noop" ? `${term}` : `${term}${kind.charAt(0)}${data.join(".")}`;
}

function isEntry(value: object): value is Entry {
  return "bytes" in value && "kind" in value;
}
