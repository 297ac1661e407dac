/** Certificates with intermediate CAs and any extensions, which `quorate certs` does not issue. */
import "reflect-metadata"; // Must be imported first, because the next module depends on it.
import * as x509 from "@peculiar/x509";
import { KeyObject, randomBytes, webcrypto } from "node:crypto";

export const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

/** Without an issuer, the certificate is a root. `cert` is the chain without the root. */
export async function certify(
  name: string,
  issuer,
  extensions: x509.Extension[],
  keyType = ALGORITHM,
) {
  const keys = await webcrypto.subtle.generateKey(keyType, true, ["sign", "verify"]);
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: `01${randomBytes(8).toString("hex")}`,
    subject: `CN=${name}`,
    issuer: `CN=${issuer?.name ?? name}`,
    notBefore: new Date(Date.now() - 60_000),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey: (issuer?.keys ?? keys).privateKey,
    extensions,
  });
  const pem = `${certificate.toString("pem")}\n`;
  const key = KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" });
  return { name, keys, certificate, pem, key, cert: issuer ? pem + issuer.cert : "" };
}

export const CA = new x509.BasicConstraintsExtension(true, undefined, true);
export const forHost = (value: string) =>
  new x509.SubjectAlternativeNameExtension([{ type: "dns", value }]);
