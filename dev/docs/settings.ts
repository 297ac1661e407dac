/** The tables of the settings of `quorate serve`, by topic. */
import { flagOf, type SettingKey, settings, topics } from "../../src/server/config/settings.ts";
import type { Setting } from "../../src/server/config/topics/setting.ts";
import { code, prose, table } from "./markdown.ts";

const MIB = 1024 * 1024;

export function settingsTables(): string {
  const sections = Object.entries(topics).map(([title, topic]) => {
    const rows = (Object.keys(topic) as SettingKey[]).map((key) => {
      return [code(`--${flagOf(key)}`), defaultOf(settings[key]), prose(settings[key].help)];
    });
    return `### ${title}\n\n${table(["Flag", "Default", "Description"], rows)}`;
  });
  return sections.join("\n\n");
}

function defaultOf({ byDefault, unset, value }: Setting): string {
  if (unset !== undefined) return prose(byDefault);
  return code(value === "bytes" ? `${Number(byDefault) / MIB}MiB` : byDefault);
}
