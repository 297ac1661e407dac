/** Maps the IANA names of cipher suites, which etcd uses, to OpenSSL's names. */

/** The TLS 1.3 suites are always enabled, as in etcd. */
export const TLS_1_3_SUITES: readonly string[] = [
  "TLS_AES_256_GCM_SHA384",
  "TLS_CHACHA20_POLY1305_SHA256",
  "TLS_AES_128_GCM_SHA256",
];

const AES_MODES = "128_CBC_SHA|256_CBC_SHA|128_CBC_SHA256|128_GCM_SHA256|256_GCM_SHA384";
const AES = new RegExp(`^TLS_(?:(ECDHE_RSA|ECDHE_ECDSA)|RSA)_WITH_AES_(${AES_MODES})$`);
const CHACHA = /^TLS_ECDHE_(RSA|ECDSA)_WITH_CHACHA20_POLY1305(?:_SHA256)?$/;
/** etcd accepts these names, but the ciphers are broken and Node.js does not offer them. */
const BROKEN = /^TLS_(?:ECDHE_(?:RSA|ECDSA)|RSA)_WITH_(?:RC4_128|3DES_EDE_CBC)_SHA$/;

export function isCipherSuite(name: string): boolean {
  return TLS_1_3_SUITES.includes(name) || [AES, CHACHA, BROKEN].some((each) => each.test(name));
}

/** Returns the OpenSSL names of the supported TLS 1.2 suites in `names`. */
export function opensslCiphers(names: readonly string[]): readonly string[] {
  return names.flatMap((name) => {
    const [, signature] = CHACHA.exec(name) ?? [];
    if (signature !== undefined) return `ECDHE-${signature}-CHACHA20-POLY1305`;
    const [, exchange, cipher] = AES.exec(name) ?? [];
    if (cipher === undefined) return [];
    const prefix = exchange === undefined ? "" : `${exchange}_`;
    return `${prefix}AES${cipher.replace("_CBC", "")}`.replaceAll("_", "-");
  });
}
