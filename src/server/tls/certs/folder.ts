/**
 * The directory of `quorate certs`, which holds a CA and the certificates that it has issued.
 *
 * The revocation list is valid for ten years. Revoking a revoked name again renews the list, but
 * also revokes any certificate that the name has received since.
 */
import { X509Certificate } from "node:crypto";
import { existsSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { createDirectory, syncIfSupported } from "../../../lib/files.nodejs.ts";
import { type PemKind, readPemFile } from "../../../lib/pem.nodejs.ts";
import { parseJson } from "../../../lib/json-problem.ts";
import { readTextFile } from "../../../lib/text.nodejs.ts";
import {
  type CertificateAndKey,
  issueCertificate,
  makeAuthority,
  type ValidityPeriod,
  validityPeriod,
  revocationList,
  type Subject,
} from "./authority.ts";

/** The CA is long-lived, because its expiry would take down the whole cluster. */
const AUTHORITY_DAYS = 3_650;
const AUTHORITY = "ca";
/** The names, hosts and serial numbers of all certificates. */
const ISSUED_FILE = "issued.json";

/** The certificates issued for one name. */
interface Issued {
  readonly hosts: readonly string[];
  /** Includes superseded certificates, which stay valid until they expire. */
  readonly serials: readonly string[];
  readonly revoked: readonly string[];
}

/** Something is wrong with the folder. The message is one line that says what to do. */
export class CertsError extends Error {
  override readonly name = "CertsError";
}

export class CertsFolder {
  readonly path: string;
  readonly #days: number;
  readonly #now: number;

  /** New certificates are valid for `days` days. */
  constructor(path: string, days: number, now = Date.now()) {
    this.path = path;
    this.#days = days;
    this.#now = now;
  }

  get hasAuthority(): boolean {
    return existsSync(this.#pathOf(`${AUTHORITY}.crt`));
  }

  /** The subjects that have an unrevoked certificate. */
  get subjects(): readonly Subject[] {
    const all = [...this.#issued];
    return all.flatMap(([name, { hosts, serials }]) => (serials.length > 0 ? { name, hosts } : []));
  }

  async makeAuthority(oldKey: string | null = null): Promise<void> {
    createDirectory(this.path, syncIfSupported);
    const days = Math.max(AUTHORITY_DAYS, 2 * this.#days);
    this.#write(AUTHORITY, await makeAuthority(this.#period(days), oldKey));
  }

  /** Issues a certificate, replacing any existing one for that name. Throws CertsError. */
  async certify(subject: Subject): Promise<void> {
    const { name, hosts } = subject;
    if (name === AUTHORITY)
      throw new CertsError(`${name} is reserved for the certificate authority`);
    const certified = await issueCertificate(this.#authority, subject, this.#period());
    const { serials = [], revoked = [] } = this.#issued.get(name) ?? {};
    // Record the serial first, so that every certificate on disk can be revoked.
    this.#recordIssued(name, {
      hosts,
      serials: [...serials, serialOf(certified.certificate)],
      revoked,
    });
    this.#write(name, certified);
  }

  /**
   * Renews the CA certificate if it would expire before a newly issued certificate. The key is
   * kept, so existing certificates stay valid. Returns whether it was renewed.
   */
  async renewAuthority(): Promise<boolean> {
    const { certificate, key } = this.#authority;
    const { until } = this.#period();
    if (new Date(new X509Certificate(certificate).validTo) > until) return false;
    await this.makeAuthority(key);
    return true;
  }

  /** Revokes all certificates of the name. Returns the path of the list. Throws CertsError. */
  async revoke(name: string): Promise<string> {
    const known = this.#issued.get(name);
    if (known === undefined) throw new CertsError(`${this.path} has no certificate for ${name}`);
    const revoked = [...known.revoked, ...known.serials];
    this.#recordIssued(name, { ...known, serials: [], revoked });
    const serials = [...this.#issued.values()].flatMap((each) => each.revoked);
    const file = this.#pathOf(`${AUTHORITY}.crl`);
    replace(file, await revocationList(this.#authority, serials, this.#period(AUTHORITY_DAYS)));
    return file;
  }

  get #authority(): CertificateAndKey {
    const read = (file: string, kind: PemKind) => {
      const path = this.#pathOf(file);
      if (existsSync(path)) return readPemFile(path, kind);
      throw new CertsError(`cannot read ${path} (ENOENT): run quorate certs create`);
    };
    const certificate = read(`${AUTHORITY}.crt`, "certificate");
    return { certificate, key: read(`${AUTHORITY}.key`, "key") };
  }

  get #issued(): ReadonlyMap<string, Issued> {
    const file = this.#pathOf(ISSUED_FILE);
    if (!existsSync(file)) return new Map();
    return new Map(Object.entries(parseJson(readTextFile(file), file) as Record<string, Issued>));
  }

  #recordIssued(name: string, issued: Issued): void {
    const all = new Map(this.#issued).set(name, issued);
    replace(this.#pathOf(ISSUED_FILE), `${JSON.stringify(Object.fromEntries(all), null, 2)}\n`);
  }

  #pathOf(file: string): string {
    return join(this.path, file);
  }

  #period(days = this.#days): ValidityPeriod {
    return validityPeriod(days, this.#now);
  }

  #write(name: string, { certificate, key }: CertificateAndKey): void {
    replace(this.#pathOf(`${name}.key`), key, 0o600);
    replace(this.#pathOf(`${name}.crt`), certificate);
  }
}

function serialOf(certificate: string): string {
  return new X509Certificate(certificate).serialNumber.toLowerCase();
}

/** Replaces a file atomically and durably. The mode is set at creation, so no key is exposed. */
function replace(file: string, text: string, mode = 0o644): void {
  const temporary = `${file}.tmp`;
  // An old temporary file would keep its mode.
  rmSync(temporary, { force: true });
  writeFileSync(temporary, text, { mode, flag: "wx" });
  syncIfSupported(temporary);
  renameSync(temporary, file);
  syncIfSupported(dirname(file));
}
