/** The state of a translation from etcd's flags to the settings of `quorate serve`. */
import { parseChoice } from "../../../lib/parse.ts";
import { type RawSetting, invalidValue } from "../config.ts";
import type { SettingKey } from "../settings.ts";
import type { FlagName } from "./flags.ts";
import type { CLIENT_ALLOWED_CN, EtcdInput } from "./sources.ts";

/** A flag, or a setting that etcd has only in its file. */
type Name = FlagName | typeof CLIENT_ALLOWED_CN;

export class Translation {
  readonly settings = new Map<SettingKey, RawSetting>();
  readonly warnings: string[];
  readonly isFromFile: boolean;
  /** Whether the data directory holds no member yet. */
  isFirstStart = true;
  readonly #values: Map<string, RawSetting>;

  constructor({ values, warnings, isFromFile }: EtcdInput) {
    this.#values = new Map(values);
    this.warnings = [...warnings];
    this.isFromFile = isFromFile;
  }

  /** The value of a flag or its `experimental-` alias. Returns null if neither is set. */
  get(flag: Name): RawSetting | null {
    const given = this.#values.get(flag) ?? this.#values.get(`experimental-${flag}`);
    return given === undefined || given.text === "" ? null : given;
  }

  isOn(flag: FlagName): boolean {
    return this.get(flag)?.text === "true";
  }

  /** Returns 0 if the flag is unset. For most of etcd's numeric flags, 0 selects the default. */
  number(flag: FlagName): number {
    return Number(this.get(flag)?.text ?? 0);
  }

  /** Returns null if the flag is unset. Throws ConfigError if its value is not in `choices`. */
  choice<T extends string>(flag: FlagName, choices: readonly T[]): T | null {
    const given = this.get(flag);
    const choice = given && parseChoice(given.text, choices);
    if (given === null || choice !== null) return choice;
    throw invalidValue(given, `use one of ${choices.join(", ")}`);
  }

  /** Sets a Quorate setting. If the value is invalid, the error message names `flag`. */
  set(setting: SettingKey, value: string | number | boolean, flag: FlagName): void {
    this.settings.set(setting, {
      text: String(value),
      where: this.get(flag)?.where ?? `--${flag}`,
    });
  }

  /** Copies the flag's value to the setting unchanged, if the flag is set. */
  copy(setting: SettingKey, flag: Name): void {
    const given = this.get(flag);
    if (given !== null) this.settings.set(setting, given);
  }

  /** Whether any address of the setting has this scheme. The setting must be translated first. */
  hasListenScheme(scheme: "http" | "https", setting: SettingKey): boolean {
    return new RegExp(`(^|,)${scheme}[:+]`).test(this.settings.get(setting)?.text ?? "");
  }

  /** Resets the flags to their defaults, with a warning if that changes any. */
  ignore(flags: readonly Name[], reason: string): void {
    const given = flags.flatMap((flag) => this.get(flag) ?? []);
    const names = given.filter(({ text }) => text !== "false").map(({ where }) => where);
    if (names.length > 0) this.warn(`ignored, as ${reason}: ${names.join(", ")}`);
    for (const flag of flags) this.#values.delete(flag);
  }

  warn(text: string): void {
    this.warnings.push(text);
  }
}
