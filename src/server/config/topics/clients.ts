/** The settings that limit and authenticate clients. */
import { z } from "zod";
import { LONG_TXN_LENGTH_MAX, TXN_LENGTH_MAX } from "../../../core/kv/commands/operation.ts";
import { VALUE_BYTES_MAX } from "../../../core/kv/mvcc/key.ts";
import { booleanValue, byteSize, durationInUnit, wholeNumber } from "../values.ts";
import type { SettingsTable } from "./setting.ts";

export const requestSizes = {
  valueBytes: {
    value: "bytes",
    help: "The maximum size of a value.",
    byDefault: String(1.5 * 1024 * 1024),
    parse: byteSize(1024, VALUE_BYTES_MAX),
  },
  maxTxnOps: {
    value: "count",
    help: `The maximum number of operations in an etcd transaction, up to ${LONG_TXN_LENGTH_MAX}.`,
    byDefault: String(TXN_LENGTH_MAX),
    parse: wholeNumber(1, LONG_TXN_LENGTH_MAX),
  },
} as const satisfies SettingsTable;

export const clientLimits = {
  clientConnections: {
    value: "count",
    help: "The maximum number of client connections. One address may use 10/11 of that number.",
    byDefault: "depends on the memory, up to 12288",
    parse: wholeNumber(1, 10_000_000),
    unset: null,
  },
  clientRequests: {
    value: "count",
    help: "The maximum number of requests per second from one user or address.",
    byDefault: "no limit",
    parse: wholeNumber(1, 1_000_000),
    unset: null,
  },
  clientWatches: {
    value: "count",
    help: "The maximum number of watches per address. All addresses together may have 10% more.",
    byDefault: "100000",
    parse: wholeNumber(10, 100_000_000),
  },
  strictReconfigCheck: {
    value: "bool",
    help:
      "Let the etcd API add members or remove running voters " +
      "only after 5 s with a stable leader.",
    byDefault: "true",
    parse: booleanValue(),
  },
} as const satisfies SettingsTable;

export const authentication = {
  authToken: {
    value: "kind",
    help: "The tokens for etcd clients: simple, or jwt,sign-method=RS256,priv-key=file,ttl=5m.",
    byDefault: "simple",
    parse: z.string().regex(/^(simple|jwt)\s*(,|$)/, "use simple, or jwt,sign-method=RS256,…"),
  },
  authTokenTtl: {
    value: "seconds",
    help:
      "Seconds for which a simple token is valid. " +
      "A use after a tenth of that time renews the token.",
    byDefault: "300",
    parse: durationInUnit("s", 1, 366 * 86_400),
  },
  rootPassword: {
    value: "password",
    help: "If authentication is disabled at startup, enable it with this password for root.",
    byDefault: "none",
    parse: z.string().min(1, "give a password"),
    unset: null,
  },
} as const satisfies SettingsTable;
