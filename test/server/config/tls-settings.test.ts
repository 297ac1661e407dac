/** Invalid combinations of TLS settings, and the default URL schemes. */
import { expect, test } from "vitest";
import { ConfigError } from "../../../src/server/config/config.ts";
import { configWith } from "./configuration.ts";

type Flags = Readonly<Record<string, string>>;

const CLIENTS = { "cert-file": "c", "key-file": "k" };
const PEERS = { "peer-cert-file": "c", "peer-key-file": "k", "peer-trusted-ca-file": "a" };

test.each<[Flags, string]>([
  [{ "cert-file": "c" }, "--cert-file needs its private key: add --key-file"],
  [{ "key-file": "k" }, "--key-file needs its certificate: add --cert-file"],
  [{ "peer-cert-file": "c" }, "--peer-cert-file needs its key: add --peer-key-file"],
  [{ "peer-key-file": "k" }, "--peer-key-file needs --peer-cert-file"],
  [{ "peer-cert-file": "c", "peer-key-file": "k" }, "add --peer-trusted-ca-file"],
  [{ ...CLIENTS, "auto-tls": "true" }, "omit --cert-file"],
  [{ ...PEERS, "peer-auto-tls": "true" }, "omit --peer-cert-file"],
  [{ "trusted-ca-file": "a" }, "--trusted-ca-file needs TLS: add --cert-file"],
  [{ ...CLIENTS, "client-cert-auth": "true" }, "--client-cert-auth needs --trusted-ca-file"],
  [{ ...CLIENTS, "client-crl-file": "l" }, "--client-crl-file needs --trusted-ca-file"],
  [{ "peer-crl-file": "l" }, "--peer-crl-file needs --peer-cert-file"],
  [{ "auto-tls": "maybe" }, '--auto-tls cannot be "maybe": use true or false'],
  [{ "peer-url": "https://a:5001" }, "add --peer-cert-file, or use http://"],
  [{ ...PEERS, "peer-url": "http://a:5001" }, "use https://, or add --allow-plain"],
])("the invalid TLS settings %j are rejected", (flags, expected) => {
  const made = () => configWith(flags);
  expect(made).toThrow(ConfigError);
  expect(made).toThrow(expected);
});

test.each<[Flags, string, string]>([
  [{}, "http:", "http:"],
  [CLIENTS, "https:", "http:"],
  [PEERS, "http:", "https:"],
  [{ "auto-tls": "true", "peer-auto-tls": "true" }, "https:", "https:"],
  // During a migration to TLS, the advertised URLs keep their old scheme.
  [{ ...CLIENTS, ...PEERS, "allow-plain": "true" }, "http:", "http:"],
])("with %j, the client URL uses %s and the peer URL uses %s", (flags, clients, peers) => {
  const { clientUrl, peerUrl } = configWith(flags);
  expect([clientUrl, peerUrl].map((url) => new URL(url).protocol)).toEqual([clients, peers]);
});

test("a boolean setting accepts true or false from a variable or a flag", () => {
  expect(configWith({}, { QUORATE_AUTO_TLS: "true" }).autoTls).toBe(true);
  expect(configWith({ "auto-tls": "false" }).autoTls).toBe(false);
});
