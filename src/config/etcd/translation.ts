/** The state of a translation from etcd's flags to the settings of `quorate serve`. */
import { parseChoice } from "../../lib/parse.ts";
import { type Given, invalidValue } from "../config.ts";
import type { Key } from "../settings.ts";
import type { FlagName } from "./flags.ts";
import type { EtcdInput } from "./sources.ts";

export class Translation {
  readonly settings = new Map<Key, Given>();
  readonly warnings: string[];
  readonly isFromFile: boolean;
  /** Whether the data directory holds no member yet. */
  isFirstStart = true;
  readonly #values: ReadonlyMap<string, Given>;

  constructor({ values, warnings, isFromFile }: EtcdInput) {
    this.#values = values;
    this.warnings = [...warnings];
    this.isFromFile = isFromFile;
  }

  /** The value of a flag, also under its experimental name. Null: it has its default. */
  get(flag: FlagName): Given | null {
    const given = this.#values.get(flag) ?? this.#values.get(`experimental-${flag}`);
    return given === undefined || given.text === "" ? null : given;
  }

  isOn(flag: FlagName): boolean {
    return this.get(flag)?.text === "true";
  }

  /** Zero means the default, as it does for most numbers of etcd. */
  number(flag: FlagName): number {
    return Number(this.get(flag)?.text ?? 0);
  }

  /** Throws ConfigError if the flag has another value. */
  choice<T extends string>(flag: FlagName, choices: readonly T[]): T | null {
    const given = this.get(flag);
    const choice = given && parseChoice(given.text, choices);
    if (given === null || choice !== null) return choice;
    throw invalidValue(given, `use one of ${choices.join(", ")}`);
  }

  /** `flag` is named if the value is wrong. */
  set(setting: Key, value: string | number | boolean, flag: FlagName): void {
    this.settings.set(setting, {
      text: String(value),
      where: this.get(flag)?.where ?? `--${flag}`,
    });
  }

  /** Takes the text of the flag, if it is given, as the value of the setting. */
  copy(setting: Key, flag: FlagName): void {
    const given = this.get(flag);
    if (given !== null) this.settings.set(setting, given);
  }

  warn(text: string): void {
    this.warnings.push(text);
  }
}
