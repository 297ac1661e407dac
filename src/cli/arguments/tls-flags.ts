/** The TLS options of client commands. They have the same names as in etcdctl. */
import { resolve } from "node:path";
import { Option } from "commander";
import type { QuorateError } from "../../client/error.ts";
import { secureContextOf, type TlsOptions } from "../../client/transport/tls-options.ts";
import { isUntrustedCa } from "../../client/transport/tls-problem.ts";
import { type PemKind, readPemFile } from "../../lib/pem.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";

/** Paths of PEM files. */
export interface TlsFlags {
  readonly cacert?: string;
  readonly cert?: string;
  readonly key?: string;
}

/** The variable for --key is not QUORATE_KEY, which `quorate watch` sets to an event's key. */
const VARIABLES = {
  cacert: "QUORATE_CACERT",
  cert: "QUORATE_CERT",
  key: "QUORATE_CERT_KEY",
} as const;

export function tlsOptions(): readonly Option[] {
  return [
    new Option(
      "--cacert <file>",
      "CA certificate to verify the nodes with, instead of the CAs of Node.js",
    ),
    new Option("--cert <file>", "client certificate"),
    new Option("--key <file>", "private key of --cert"),
  ].map((option) => option.env(VARIABLES[option.name() as keyof typeof VARIABLES]));
}

/** Reads and validates the PEM files of flags with `prefix`. Throws CommandError or InputError. */
export function readTlsFiles({ cacert, cert, key }: TlsFlags, prefix = "--"): TlsOptions {
  if (Boolean(cert) !== Boolean(key)) {
    const missing = cert
      ? `${prefix}cert needs its private key: add ${prefix}key`
      : `${prefix}key needs ${prefix}cert`;
    throw new CommandError(missing, EXIT.usage);
  }
  const options = { ca: read(cacert), cert: read(cert), key: read(key, "key") };
  try {
    secureContextOf(options);
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    const flags = `${prefix}cacert, ${prefix}cert and ${prefix}key`;
    throw new CommandError(`check ${flags}: ${error.message}`, EXIT.usage);
  }
  return options;
}

/** Returns the variables that pass the TLS flags to a child process. */
export function tlsEnvironment({ cacert, cert, key }: TlsFlags): Readonly<Record<string, string>> {
  const given = Object.entries({ cacert, cert, key }).filter(([, file]) => file);
  return Object.fromEntries(
    given.map(([name, file]) => [VARIABLES[name as keyof TlsFlags], resolve(file ?? "")]),
  );
}

/** Returns the hint for an untrusted CA. The messages of other TLS errors already include one. */
export function tlsAdvice({ details }: QuorateError): string | undefined {
  return isUntrustedCa(details["tls"]) ? "specify the right CA with --cacert" : undefined;
}

function read(file: string | undefined, kind: PemKind = "certificate"): string | undefined {
  return file ? readPemFile(file, kind) : undefined;
}
