/** The table of the settings of `quorate serve`. */
import { type Setting, settingsByFlag } from "../../src/server/config/settings.ts";
import { code, prose, table } from "./markdown.ts";

const MIB = 1024 * 1024;

export function settingsTable(): string {
  const rows = [...settingsByFlag].map(([flag, setting]) => {
    return [code(`--${flag}`), defaultOf(setting), prose(setting.help)];
  });
  return table(["Flag", "Default", "Description"], rows);
}

function defaultOf({ byDefault, unset, value }: Setting): string {
  if (unset !== undefined) return prose(byDefault);
  return code(value === "bytes" ? `${Number(byDefault) / MIB}MiB` : byDefault);
}
