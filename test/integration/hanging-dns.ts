/** Preloaded into a node: each `.test` name resolves to loopback once, and later lookups hang. */
import dns from "node:dns";
import { callbackify } from "node:util";

const answered = new Set();
const { lookup } = dns;

dns.promises.lookup = async (host) => {
  if (answered.has(host)) await new Promise(() => {});
  answered.add(host);
  return [{ address: "127.0.0.1", family: 4 }];
};

dns.lookup = (host, options, done) => {
  if (!host.endsWith(".test")) return lookup(host, options, done);
  callbackify(dns.promises.lookup)(host, done);
};
