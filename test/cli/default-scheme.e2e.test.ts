/** A password or a token crosses the network in plain text only if the endpoint says `http://`. */
import { afterAll, expect, test } from "vitest";
import { parseEndpoints } from "../../src/client/transport/endpoint.ts";
import { CliFixture } from "./fixture.ts";

const cli = await CliFixture.start();
afterAll(() => cli.end());

/** Resolves every name to loopback, so that a command takes the plain node for a distant one. */
const RESOLVER = `import dns from "node:dns";
  const { lookup } = dns;
  dns.lookup = (_name, ...rest) => lookup("127.0.0.1", ...rest);`;
const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(RESOLVER)}`;
const DISTANT = `kv.invalid:${new URL(cli.endpoints).port}`;

test.each([
  [`get k -e ${DISTANT} --user ann:pw`, {}],
  [`get k -e ${DISTANT}`, { QUORATE_USER: "ann" }],
  [`get k -e ${DISTANT}`, { QUORATE_TOKEN: "token" }],
  [`user set ann --password -e ${DISTANT}`, {}],
  [`auth enable -e ${DISTANT}`, {}],
  [`import etcd --from ${DISTANT} --from-user root:pw`, {}],
  [`import etcd --from ${cli.endpoints} --from-user root:pw -e ${DISTANT}`, {}],
])("%s with %j uses TLS, and its error names http://", async (line, variables) => {
  const options = { env: { NODE_OPTIONS, ...variables }, input: "pw\n" };
  const { code, stderr } = await cli.run([...line.split(" "), "--timeout", "5s"], options);
  expect([code, stderr]).toEqual([3, expect.stringMatching(/https:\/\/kv\.invalid.*http:\/\//)]);
});

test.each([
  ["kv.invalid", {}, "http://kv.invalid:4001"],
  ["kv.invalid", { user: "ann", password: "pw" }, "https://kv.invalid:4001"],
  ["192.0.2.1:80/kv", { token: "t" }, "https://192.0.2.1:80/kv"],
  ["127.0.0.1.invalid", { token: "t" }, "https://127.0.0.1.invalid:4001"],
  ["[2001:db8::1]", { token: "t" }, "https://[2001:db8::1]:4001"],
  ["http://kv.invalid", { token: "t" }, "http://kv.invalid"],
  ["LocalHost", { token: "t" }, "http://localhost:4001"],
  ["127.0.0.2", { token: "t" }, "http://127.0.0.2:4001"],
  ["[::1]:1", { token: "t" }, "http://[::1]:1"],
  [":1", { token: "t" }, "http://127.0.0.1:1"],
])("the client completes %s with %j to %s", (text, identity, url) => {
  const [endpoint] = parseEndpoints({ endpoints: [text] }, { scheme: "http", identity });
  expect(endpoint?.url).toBe(url);
});
