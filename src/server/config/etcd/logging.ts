/** Translates etcd's logging flags. */
import { fileURLToPath } from "node:url";
import { type RawSetting, invalidValue } from "../config.ts";
import type { Translation } from "./translation.ts";

/** Maps etcd's log levels to the closest Quorate levels. */
const LEVELS = {
  debug: "debug",
  info: "info",
  warn: "warn",
  warning: "warn",
  error: "error",
  dpanic: "error",
  panic: "error",
  fatal: "error",
} as const;

/** Throws ConfigError. */
export function translateLog(to: Translation): void {
  const level = to.choice("log-level", Object.keys(LEVELS) as (keyof typeof LEVELS)[]);
  if (level !== null) to.set("logLevel", LEVELS[level], "log-level");
  if (to.isOn("debug")) to.set("logLevel", "debug", "debug");
  const format = to.choice("log-format", ["json", "console"]);
  to.set("logFormat", format === "console" ? "pretty" : "json", "log-format");
  const { text = "default", where = "" } = to.get("log-outputs") ?? to.get("log-output") ?? {};
  const outputs = text.split(",").map((each) => outputOf({ text: each.trim(), where }));
  to.set("logOutput", [...new Set(outputs)].join(), "log-outputs");
  if (to.isOn("enable-log-rotation")) to.warn("--enable-log-rotation has no effect");
}

function outputOf(given: RawSetting): string {
  const { text } = given;
  if (text === "default" || text === "systemd/journal") return "stderr";
  if (!/^file:\//i.test(text)) return text;
  try {
    return fileURLToPath(text);
  } catch {
    throw invalidValue(given, "use a path, or a URL such as file:///var/log/etcd.log");
  }
}
