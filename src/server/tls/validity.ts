/**
 * Finds the validity periods that a port depends on, and warns before they end.
 *
 * Warnings skip certificates that the node's own path does not need, and CAs that have expired or
 * have a successor of the same name. The CA that expires last is never skipped.
 */
import type { X509Certificate } from "node:crypto";

export const DAY_MS = 86_400_000;
const WARNING_MS = 30 * DAY_MS;
/** Short-lived files are usually renewed automatically, before this last part of their life. */
const SHORT_WARNING_SHARE = 1 / 10;

/** Times are in milliseconds since the Unix epoch. */
export interface Validity {
  /** Names the certificate or revocation list in a warning. */
  readonly what: string;
  readonly from: number;
  readonly until: number;
}

export interface CertificateFile {
  readonly file: string;
  readonly certificates: readonly X509Certificate[];
}

/** The periods of the certificates that a port presents, and of the CAs that it needs. */
export function validitiesOf(
  own: readonly CertificateFile[],
  ca: CertificateFile | null,
): readonly Validity[] {
  const needed = neededCertificates(own, ca?.certificates ?? []);
  return (ca === null ? own : [...own, ca]).flatMap(({ file, certificates }) =>
    certificates
      .filter((each) => needed.has(each))
      .map((each) => {
        const name = each.ca && certificates.length > 1 ? nameIn(file, each) : file;
        const from = Date.parse(each.validFrom);
        return { what: `the certificate ${name}`, from, until: expiryOf(each) };
      }),
  );
}

export function nameIn(file: string, { subject }: X509Certificate): string {
  return `"${String(subject).replaceAll("\n", ", ")}" in ${file}`;
}

/**
 * The paths of the presented certificates, and the CAs that the other side may depend on. The
 * latter exclude leftovers: a CA with a successor of its name, or an expired one beside others.
 */
function neededCertificates(
  own: readonly CertificateFile[],
  authorities: readonly X509Certificate[],
): ReadonlySet<X509Certificate> {
  const latestFirst = authorities.toSorted(byLatestExpiry);
  const needed = new Set(own.flatMap(({ certificates }) => pathOf(certificates, latestFirst)));
  for (const [at, ca] of latestFirst.entries()) {
    const hasSuccessor = latestFirst.findIndex(({ subject }) => subject === ca.subject) < at;
    if (at === 0 || (!hasSuccessor && expiryOf(ca) > Date.now())) needed.add(ca);
  }
  return needed;
}

/** The path from the first certificate of a chain to a valid CA, or else as far as it leads. */
function pathOf(
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): readonly X509Certificate[] {
  const path = new Set(chain.slice(0, 1));
  const outdated: X509Certificate[] = [];
  for (const each of path) {
    const signs = (ca: X509Certificate) => each.checkIssued(ca) && each.verify(ca.publicKey);
    const anchors = authorities.filter(signs);
    const anchor = anchors.find(isInDate);
    if (anchor !== undefined) return [...path, anchor];
    outdated.push(...anchors);
    const issuer = chain.toSorted(byLatestExpiry).find(signs);
    if (issuer !== undefined) path.add(issuer);
  }
  return [...path, ...outdated.toSorted(byLatestExpiry).slice(0, 1)];
}

function byLatestExpiry(a: X509Certificate, b: X509Certificate): number {
  return expiryOf(b) - expiryOf(a);
}

export function isInDate(certificate: X509Certificate): boolean {
  const now = Date.now();
  return Date.parse(certificate.validFrom) <= now && now <= expiryOf(certificate);
}

export function expiryOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

/** Returns a warning if the period has not begun, has ended or ends soon. */
export function validityWarning({ what, from, until }: Validity, now: number): string | null {
  const dateOf = (time: number): string => new Date(time).toISOString();
  if (now < from) return `${what} is not valid before ${dateOf(from)}: check the clock`;
  if (now > until) return `${what} expired on ${dateOf(until)}: renew it`;
  const lifeMs = until - from;
  const warningMs = lifeMs > 2 * WARNING_MS ? WARNING_MS : lifeMs * SHORT_WARNING_SHARE;
  const days = Math.floor((until - now) / DAY_MS);
  const when = days < 2 ? `on ${dateOf(until)}` : `in ${days} days`;
  return until - now < warningMs ? `${what} expires ${when}: renew it` : null;
}
