/** The settings of metrics, logs and the shutdown. */
import { z } from "zod";
import { durationInUnit, listenAddresses, oneOf, stringList } from "../values.ts";
import type { SettingsTable } from "./setting.ts";

const LOG_LEVELS = ["debug", "info", "warn", "error"] as const;
const LOG_FORMATS = ["auto", "pretty", "json"] as const;

export const metrics = {
  metricsListen: {
    value: "host:port,…",
    help:
      "Additional addresses that serve only metrics and probes. " +
      "They use TLS only if they begin with https.",
    byDefault: "none",
    parse: listenAddresses(),
    unset: [],
  },
} as const satisfies SettingsTable;

export const logging = {
  auditLog: {
    value: "path",
    help: "The file to write the audit log to as JSON lines, or - for standard output.",
    byDefault: "none",
    parse: z.string().min(1, "name a file, or -"),
    unset: null,
  },
  auditFailure: {
    value: "what",
    help: "What to do while the audit log cannot be written: ignore it, or refuse requests.",
    byDefault: "ignore",
    parse: oneOf(["ignore", "refuse"]),
  },
  logLevel: {
    value: "level",
    help: "The minimum level of log messages: debug, info, warn or error.",
    byDefault: "info",
    parse: oneOf(LOG_LEVELS),
  },
  logFormat: {
    value: "format",
    help: "The format of the log: json, pretty, or auto for pretty on a terminal.",
    byDefault: "auto",
    parse: oneOf(LOG_FORMATS),
  },
  logOutput: {
    value: "place,…",
    help: "Where to write the log: stdout, stderr or files.",
    byDefault: "stdout",
    parse: stringList(),
  },
  stopTimeout: {
    value: "seconds",
    help: "Seconds that a stopping node may take to finish its requests and archive its writes.",
    // Docker sends SIGKILL after 10 s.
    byDefault: "9",
    parse: durationInUnit("s", 2, 3_600),
  },
  statusSeconds: {
    value: "seconds",
    help: "How often the status is logged if it has changed, or 0 for never.",
    byDefault: "10",
    parse: durationInUnit("s", 0, 86_400),
  },
} as const satisfies SettingsTable;
