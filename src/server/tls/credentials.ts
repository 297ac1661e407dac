/** Reads certificates, keys and revocation lists, and says what is wrong with them. */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";
import { type PemKind, readPemFile } from "../../lib/node-pem.ts";
import { InputError } from "../../lib/node-text.ts";
import { StartError } from "../lifetime.ts";

/** The files of one listener. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  /** The authorities of the other end. Null: those of the system, or none is verified. */
  readonly ca: string | null;
  readonly crl: string | null;
}

/** The content of the files, checked. */
export interface TlsCredentials {
  readonly certificate: X509Certificate;
  /** The authority of the other end that is valid for the longest time. Null: none is given. */
  readonly authority: X509Certificate | null;
  readonly options: SecureContextOptions;
  /** For connections of this node to others. */
  readonly context: SecureContext;
  /** Null: there is no list. */
  readonly crl: string | null;
}

/** Reads them anew. Throws StartError, in one line, if they are of no use. */
export function readCredentials(files: TlsFiles): TlsCredentials {
  const cert = read(files.cert);
  const key = read(files.key, "key");
  const [certificate] = certificatesIn(files.cert, cert);
  const secret: KeyObject = parsed(files.key, "private key", () => createPrivateKey(key));
  if (!certificate.checkPrivateKey(secret)) {
    throw new StartError(`the key ${files.key} does not belong to the certificate ${files.cert}`);
  }
  const ca = files.ca === null ? null : read(files.ca);
  const authority = ca === null ? null : lastToEnd(certificatesIn(files.ca, ca));
  const crl = files.crl === null ? null : read(files.crl, "revocation list");
  const options: SecureContextOptions = {
    cert,
    key,
    minVersion: "TLSv1.2",
    ...(ca !== null && { ca }),
    ...(crl !== null && { crl }),
  };
  const last = files.crl ?? files.ca ?? files.cert;
  const context = parsed(last, "valid PEM file", () => createSecureContext(options));
  return { certificate, authority, options, context, crl };
}

/** Node.js 26 crashes when it connects to a server whose certificates have such a key. */
const BAD_CURVE = /^(brainpool|secp\d+k)/;

type Certificates = readonly [X509Certificate, ...X509Certificate[]];

/** A chain, or several authorities: while one is replaced, the file has the old one and the new. */
function certificatesIn(file: string | null, pem: string): Certificates {
  const [first = pem, ...more] =
    pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return [parseCertificate(file, first), ...more.map((text) => parseCertificate(file, text))];
}

function parseCertificate(file: string | null, pem: string): X509Certificate {
  const certificate = parsed(file, "certificate", () => new X509Certificate(pem));
  const { namedCurve = "" } = certificate.publicKey.asymmetricKeyDetails ?? {};
  if (!BAD_CURVE.test(namedCurve)) return certificate;
  throw new StartError(`${file} has a key on ${namedCurve}, which does not work: use P-256`);
}

/** Warns of a certificate that others refuse, now or soon. Null: it is fine. */
export function datesLine(
  { validFrom, validTo }: X509Certificate,
  file: string,
  now: number,
): string | null {
  if (now < Date.parse(validFrom)) {
    return `the certificate ${file} is not valid before ${validFrom}: look at the clock`;
  }
  const days = Math.floor((Date.parse(validTo) - now) / DAY_MS);
  if (days < 0) return `the certificate ${file} has expired on ${validTo}: renew it`;
  // One that lives for days is renewed by a program.
  const isLong = Date.parse(validTo) - Date.parse(validFrom) > 2 * SOON_DAYS * DAY_MS;
  return isLong && days < SOON_DAYS
    ? `the certificate ${file} expires in ${days} days: renew it`
    : null;
}

const DAY_MS = 86_400_000;
const SOON_DAYS = 30;

function lastToEnd(certificates: Certificates): X509Certificate {
  return certificates.reduce((a, b) => (Date.parse(b.validTo) > Date.parse(a.validTo) ? b : a));
}

function read(file: string, kind: PemKind = "certificate"): string {
  try {
    return readPemFile(file, kind);
  } catch (cause) {
    throw cause instanceof InputError ? new StartError(cause.message, { cause }) : cause;
  }
}

function parsed<T>(file: string | null, what: string, parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    throw new StartError(`${file} is no ${what}: ${(cause as Error).message}`, { cause });
  }
}
