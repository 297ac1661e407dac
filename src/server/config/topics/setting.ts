/** The definition of a setting. */
import type { z } from "zod";
import { filePath } from "../values.ts";

export interface Setting {
  /** The placeholder in the help. In the file, `bool` takes a boolean, and `…` an array. */
  readonly value: string;
  /** A sentence or two, for `--help` and the manual. */
  readonly help: string;
  /**
   * The default as input for `parse`, or only a description if the setting has an `unset` value.
   */
  readonly byDefault: string;
  /** Reads the value from text. */
  readonly parse: z.ZodType;
  /**
   * The value when the setting is not given. config.ts replaces some of these by derived values.
   */
  readonly unset?: null | 0 | readonly [];
  /** The flag alone means `true`. */
  readonly isSwitch?: true;
}

/** The settings of one topic, keyed by their names in Config. */
export type SettingsTable = Readonly<Record<string, Setting>>;

/** Defines an optional setting that is a file path. */
export function file(help: string) {
  return { value: "path", help, byDefault: "none", parse: filePath(), unset: null } as const;
}
