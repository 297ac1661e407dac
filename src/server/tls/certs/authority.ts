/** Creates a certificate authority, the certificates that it signs, and its revocation list. */
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  type Extension,
  KeyUsageFlags,
  KeyUsagesExtension,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
  X509CrlGenerator,
  X509CrlReason,
} from "./x509.ts";
import { createPrivateKey, createPublicKey, KeyObject, randomBytes, webcrypto } from "node:crypto";
import { isIP } from "node:net";
import { DAY_MS } from "../validity.ts";

/** A certificate and its private key, both as PEM. */
export interface CertificateAndKey {
  readonly certificate: string;
  readonly key: string;
}

export interface ValidityPeriod {
  readonly from: Date;
  readonly until: Date;
}

/** A validity period that ends in `days` days. It starts a day early, to allow for clock skew. */
export function validityPeriod(days: number, now = Date.now()): ValidityPeriod {
  return { from: new Date(now - DAY_MS), until: new Date(now + days * DAY_MS) };
}

/** Who a certificate is for. */
export interface Subject {
  readonly name: string;
  /** The host names and IP addresses of a node. Empty for a user certificate. */
  readonly hosts: readonly string[];
}

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const SERIAL_BYTES = 16;

/** Creates a CA. If `oldKey` is reused, the certificates signed by the old CA stay valid. */
export async function makeAuthority(
  period: ValidityPeriod,
  oldKey: string | null = null,
): Promise<CertificateAndKey> {
  const keys = oldKey === null ? await newKeys() : importKeys(oldKey);
  const certificate = await X509CertificateGenerator.createSelfSigned({
    ...fieldsOf(period),
    name: [{ CN: ["Quorate CA"] }],
    keys,
    extensions: [
      new BasicConstraintsExtension(true, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return pemOf(certificate, keys);
}

/** Signs a certificate for a new key. Without hosts, it is for clients only. */
export async function issueCertificate(
  authority: CertificateAndKey,
  subject: Subject,
  period: ValidityPeriod,
): Promise<CertificateAndKey> {
  const issuer = new X509Certificate(authority.certificate);
  const signing = importKeys(authority.key);
  const keys = await newKeys();
  const certificate = await X509CertificateGenerator.create({
    ...fieldsOf(period),
    subject: nameOf(subject),
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey: signing.privateKey,
    extensions: [
      ...extensionsFor(subject.hosts),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
      await AuthorityKeyIdentifierExtension.create(signing.publicKey),
    ],
  });
  return pemOf(certificate, keys);
}

/** Creates a self-signed certificate. */
export async function selfSign(
  subject: Subject,
  period: ValidityPeriod,
): Promise<CertificateAndKey> {
  const keys = await newKeys();
  const certificate = await X509CertificateGenerator.createSelfSigned({
    ...fieldsOf(period),
    name: nameOf(subject),
    keys,
    extensions: extensionsFor(subject.hosts),
  });
  return pemOf(certificate, keys);
}

/** Makes the list of revoked certificates, by their serial numbers, as PEM. */
export async function revocationList(
  authority: CertificateAndKey,
  serials: readonly string[],
  { from, until }: ValidityPeriod,
): Promise<string> {
  const { privateKey, publicKey } = importKeys(authority.key);
  const reason = X509CrlReason.privilegeWithdrawn;
  const list = await X509CrlGenerator.create({
    issuer: new X509Certificate(authority.certificate).subjectName,
    thisUpdate: from,
    nextUpdate: until,
    entries: serials.map((serialNumber) => ({ serialNumber, revocationDate: from, reason })),
    signingAlgorithm: ALGORITHM,
    signingKey: privateKey,
    extensions: [await AuthorityKeyIdentifierExtension.create(publicKey)],
  });
  // The library writes a label that OpenSSL does not know.
  return `${list.toString("pem").replaceAll(" CRL-----", " X509 CRL-----")}\n`;
}

function fieldsOf({ from, until }: ValidityPeriod) {
  // Keep the first byte in 0x40-0x7f, so that the serial is positive and has a fixed length.
  const serial = randomBytes(SERIAL_BYTES);
  serial[0] = ((serial[0] ?? 0) & 0x3f) | 0x40;
  return {
    serialNumber: serial.toString("hex"),
    notBefore: from,
    notAfter: until,
    signingAlgorithm: ALGORITHM,
  };
}

/** Servers treat the common name as a user name, so node certificates have none. */
function nameOf({ name, hosts }: Subject) {
  return hosts.length === 0 ? [{ CN: [name] }] : [{ O: ["Quorate"] }, { OU: [name] }];
}

function extensionsFor(hosts: readonly string[]): Extension[] {
  const { clientAuth, serverAuth } = ExtendedKeyUsage;
  const usages = hosts.length === 0 ? [clientAuth] : [serverAuth, clientAuth];
  const names = hosts.map((value) => ({ type: isIP(value) === 0 ? "dns" : "ip", value }) as const);
  return [
    new BasicConstraintsExtension(false, undefined, true),
    new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
    new ExtendedKeyUsageExtension(usages),
    ...(names.length > 0 ? [new SubjectAlternativeNameExtension(names)] : []),
  ];
}

type Keys = webcrypto.CryptoKeyPair;

function newKeys(): Promise<Keys> {
  return webcrypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
}

/** Throws if the PEM holds a different key type than `newKeys` generates. */
function importKeys(pem: string): Keys {
  const key = createPrivateKey(pem);
  return {
    privateKey: key.toCryptoKey(ALGORITHM, true, ["sign"]),
    publicKey: createPublicKey(key).toCryptoKey(ALGORITHM, true, ["verify"]),
  };
}

function pemOf(certificate: X509Certificate, { privateKey }: Keys): CertificateAndKey {
  const key = KeyObject.from(privateKey).export({ format: "pem", type: "pkcs8" });
  return { certificate: `${certificate.toString("pem")}\n`, key: String(key) };
}
