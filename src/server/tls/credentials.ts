/**
 * Reads and validates certificates, keys and revocation lists.
 *
 * Keys on brainpool curves, on secp256k1, or of a type that Node.js does not know are refused. If a
 * file with several CAs contains a CA with such a key, that CA is logged and ignored.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";
import {
  cannotSignAsClient,
  isMistakenForSelfSigned,
  NO_SIGNATURE_USAGE_MESSAGE,
  SAME_SUBJECT_MESSAGE,
} from "../../lib/openssl-quirks.nodejs.ts";
import { type PemKind, readPemFile } from "../../lib/pem.nodejs.ts";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { InputError } from "../../lib/input-error.ts";
import { readFileBytes } from "../../lib/read-input.nodejs.ts";
import { OperatorError } from "../../lib/operator-error.ts";
import { pemBlock, trustAnchor } from "./trust.ts";
import { isInDate, nameIn, validitiesOf, type Validity } from "./validity.ts";

/** The files of one listener. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  /** The CA file for verifying the remote side. Null: the CAs of Node.js, or no verification. */
  readonly ca: string | null;
  readonly crl: string | null;
  /** A separate certificate for outgoing connections. */
  readonly outgoing?: { readonly cert: string; readonly key: string };
  /** Whether other nodes also verify `cert` as a client certificate. */
  readonly isMutual?: boolean;
}

/** The TLS versions and cipher suites that are allowed. */
export type TlsPolicy = Pick<SecureContextOptions, "minVersion" | "maxVersion" | "ciphers">;

/** The validated contents of the files. */
export interface TlsCredentials {
  readonly certificate: X509Certificate;
  /** The periods of all certificates that connections depend on. */
  readonly validities: readonly Validity[];
  readonly authorities: readonly X509Certificate[];
  readonly options: SecureContextOptions;
  /** The context for outgoing connections. */
  readonly context: SecureContext;
  /** The revocation list as PEM, or null if there is none. */
  readonly crl: string | null;
  /** What will not work with these certificates, although etcd accepts them. */
  readonly problems: readonly string[];
  /** Whether the period of a CA has begun or ended meanwhile. */
  readonly isOutdated: () => boolean;
  /** Evaluates the same contents at the present time. */
  readonly refresh: () => TlsCredentials;
}

/** Throws OperatorError, in one line, if the files cannot be used. */
export function readCredentials(files: TlsFiles, policy: TlsPolicy = {}): TlsCredentials {
  const own = readPair(files);
  const outgoing = files.outgoing === undefined ? null : readPair(files.outgoing);
  const ca = files.ca === null ? null : readBundle(files.ca);
  const crl = files.crl === null ? null : readList(files.crl);
  const authorities = ca?.certificates ?? [];
  const presented = outgoing === null ? [own] : [own, outgoing];
  const problems = presented.flatMap((pair) => {
    const isClient = outgoing === null ? files.isMutual === true : pair === outgoing;
    return problemsOf(pair.file, pair.certificates[0], { authorities, isClient });
  });
  const anchorOf = (pem: string): string => trustAnchor(pem, authorities).trimEnd();
  const refresh = (): TlsCredentials => {
    const wasInDate = authorities.map(isInDate);
    const options: SecureContextOptions = {
      ...own.pem,
      minVersion: "TLSv1.2",
      ...policy,
      ...(ca !== null && { ca: ca.pem.replace(CERTIFICATES, anchorOf) }),
    };
    const context = contextOf(own.file, options);
    return {
      certificate: own.certificates[0],
      validities: validitiesOf(presented, ca),
      authorities,
      options,
      context: outgoing ? contextOf(outgoing.file, { ...options, ...outgoing.pem }) : context,
      crl,
      problems: [...problems, ...(ca?.problems ?? [])],
      isOutdated: () => authorities.some((each, at) => isInDate(each) !== wasInDate[at]),
      refresh,
    };
  };
  return refresh();
}

function contextOf(file: string, options: SecureContextOptions): SecureContext {
  try {
    return createSecureContext(options);
  } catch (cause) {
    const { code = "", message } = cause as NodeJS.ErrnoException;
    const problem = code.endsWith("_KEY_TOO_SMALL")
      ? "has a key that is too short for OpenSSL: use RSA with 2048 bits or more, or P-256"
      : `is not a valid PEM file: ${message}`;
    throw new OperatorError(`${file} ${problem}`, { cause });
  }
}

interface Use {
  readonly authorities: readonly X509Certificate[];
  readonly isClient: boolean;
}

function problemsOf(file: string, certificate: X509Certificate, use: Use): string[] {
  const problems = [
    isMistakenForSelfSigned(certificate, use.authorities) && SAME_SUBJECT_MESSAGE,
    use.isClient && cannotSignAsClient(certificate) && NO_SIGNATURE_USAGE_MESSAGE,
  ];
  const lines = problems.filter((problem) => problem !== false);
  return lines.map(
    (problem) => `other nodes will refuse the certificate ${file}, which ${problem}`,
  );
}

function readPair(files: Pick<TlsFiles, "cert" | "key">) {
  const [leaf, ...rest] = certificatesIn(files.cert, read(files.cert));
  const key = read(files.key, "key");
  // The file may end with a whole bundle. Its unusable CAs matter only if the chain names them.
  const usable = [leaf, ...rest].filter((each) => keyProblem(each) === null);
  const isKept = (ca: X509Certificate): boolean =>
    usable.some((each) => each === ca || each.issuer === ca.subject);
  const certificates: Certificates = [leaf, ...rest.filter(isKept)];
  const [problem] = certificates.flatMap((each) => keyProblem(each) ?? []);
  if (problem !== undefined) throw new OperatorError(`${files.cert} ${problem}`);
  const secret: KeyObject = parseOrThrow(files.key, "private key", () => createPrivateKey(key));
  if (!leaf.checkPrivateKey(secret)) {
    throw new OperatorError(
      `the key ${files.key} does not belong to the certificate ${files.cert}`,
    );
  }
  return { file: files.cert, certificates, pem: { cert: certificates.join(""), key } };
}

/** Returns PEM. The file may also be DER, which is the only form that etcd 3.6 reads. */
function readList(file: string): string {
  const bytes = asOperatorError(() => readFileBytes(file));
  const isDer = bytes[0] === 0x30 && !bytes.includes("-----BEGIN ");
  const crl = isDer ? pemBlock("X509 CRL", bytes) : read(file, "revocation list");
  parseOrThrow(file, "revocation list", () => createSecureContext({ crl }));
  return crl;
}

/** Like OpenSSL, this skips blocks that are commented out. */
const CERTIFICATES = /^-----BEGIN (TRUSTED )?CERTIFICATE-----[^-]+-----END \1CERTIFICATE-----/gm;

/** Node.js 26 crashes when it connects to a server whose certificates have such a key. */
const UNSUPPORTED_CURVE = /^(brainpool|secp\d+k)/;

type Certificates = readonly [X509Certificate, ...X509Certificate[]];

/** Parses a certificate chain, or a bundle of CAs such as the old and new one during a rotation. */
function certificatesIn(file: string, pem: string): Certificates {
  const parse = (text: string) =>
    parseOrThrow(file, "certificate", () => new X509Certificate(text));
  const [first = pem, ...more] = pem.match(CERTIFICATES) ?? [];
  return [parse(first), ...more.map(parse)];
}

/** Leaves out the CAs that cannot be used, because all members may share the file. */
function readBundle(file: string) {
  const pem = read(file);
  const all = certificatesIn(file, pem);
  const certificates = all.filter((each) => keyProblem(each) === null);
  if (certificates.length === 0) throw new OperatorError(`${file} ${keyProblem(all[0])}`);
  const problems = all
    .filter((each) => !certificates.includes(each))
    .map((each) => `the CA ${nameIn(file, each)} is ignored: it ${keyProblem(each)}`);
  return { file, certificates, pem, problems };
}

function keyProblem(certificate: X509Certificate): string | null {
  const key = unlessRefused(() => certificate.publicKey);
  if (key === null) return "has a key of a type that this version of Node.js does not know";
  const { namedCurve = "" } = key.asymmetricKeyDetails ?? {};
  if (!UNSUPPORTED_CURVE.test(namedCurve)) return null;
  return `has a key on ${namedCurve}, which does not work: use P-256`;
}

function read(file: string, kind: PemKind = "certificate"): string {
  return asOperatorError(() => readPemFile(file, kind));
}

function asOperatorError<T>(readFile: () => T): T {
  try {
    return readFile();
  } catch (cause) {
    throw cause instanceof InputError ? new OperatorError(cause.message, { cause }) : cause;
  }
}

/** Throws OperatorError if `parse` throws. */
export function parseOrThrow<T>(file: string | null, what: string, parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    throw new OperatorError(`${file} is not a ${what}: ${(cause as Error).message}`, { cause });
  }
}
