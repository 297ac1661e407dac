/** Preloaded into a node: each `.test` name resolves to loopback once, and later lookups hang. */
import dns from "node:dns";

const answered = new Set();
const { lookup } = dns;

dns.lookup = (host, options, done) => {
  if (!host.endsWith(".test")) return lookup(host, options, done);
  if (!answered.has(host)) lookup("127.0.0.1", options, done);
  answered.add(host);
};
