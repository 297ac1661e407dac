/** The releases, and what each has recorded at its limits in test/golden/limits. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Outcome } from "./limit-commands.ts";

const MIB = 1024 * 1024;

export const RELEASES = [
  { version: "0.1.0", commit: "9d620b3", format: 1, readBytesMax: 8 * MIB },
  { version: "0.1.0", commit: "1bccba5", format: 2, readBytesMax: 2 * MIB },
  { version: "0.2.0", commit: "b3da91c", format: 3, readBytesMax: 16 * MIB },
  { version: "0.3.0", commit: "8ca786a", format: 4, readBytesMax: 16 * MIB },
  { version: "0.4.0", commit: "df0944e", format: 5, readBytesMax: 16 * MIB },
  { version: "0.5.0", commit: "5cd175f", format: 5, readBytesMax: 16 * MIB },
  { version: "0.6.0", commit: "09617ae", format: 5, readBytesMax: 16 * MIB },
  { version: "0.7.0", commit: "a7465a3", format: 5, readBytesMax: 16 * MIB },
  { version: "0.8.0", commit: "99df54a", format: 5, readBytesMax: 16 * MIB },
  { version: "0.9.0", commit: "3ce8144", format: 5, readBytesMax: 16 * MIB },
  { version: "0.10.0", commit: "e443a83", format: 5, readBytesMax: 16 * MIB },
  { version: "0.11.0", commit: "68ac77e", format: 5, readBytesMax: 16 * MIB },
  { version: "0.12.0", commit: "59d997d", format: 5, readBytesMax: 16 * MIB },
  { version: "0.13.0", commit: "8b9a3d7", format: 5, readBytesMax: 16 * MIB },
] as const;

export interface Recorded {
  /** The state of the node that wrote the data directory, as it reported it. */
  readonly directory: {
    readonly commands: number;
    readonly digest: string;
    readonly revision: number;
    readonly compactRevision: number;
    /** The hash of all keys and values. */
    readonly hash: string;
  };
  readonly generated: Readonly<Record<string, Outcome>>;
}

export function fileOf(commit: string, extension: "json" | "tar.gz"): string {
  return join(import.meta.dirname, "limits", `${commit}.${extension}`);
}

export function recordedBy(commit: string): Recorded {
  return JSON.parse(readFileSync(fileOf(commit, "json"), "utf8")) as Recorded;
}
