/** TLS for a listener in this process. */
import { validityPeriod, selfSign } from "../../../src/server/tls/certs/authority.ts";
import type { TlsOptions } from "../../../src/net/listener/tls.ts";

/** With a self-signed certificate for 127.0.0.1, which clients must trust as `ca`. */
export async function selfSignedTls(given: Partial<TlsOptions> = {}) {
  const { certificate: cert, key } = await selfSign(
    { name: "n1", hosts: ["127.0.0.1"] },
    validityPeriod(1),
  );
  const current = { options: { cert, key, ca: cert } };
  const tls: TlsOptions = {
    credentials: { current, onChange() {} },
    check: () => null,
    identifies: true,
    clientCertificates: "ignored",
    allowPlain: false,
    onRefused() {},
    ...given,
  };
  return { tls, ca: cert, cert, key };
}
