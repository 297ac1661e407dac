/** How remote addresses are grouped for per-client limits. */
import type { Socket } from "node:net";
import { expect, test } from "vitest";
import { Client } from "../../src/net/listener/client.ts";

test.each([
  ["192.0.2.7", "192.0.2.7"],
  ["::ffff:192.0.2.7", "::ffff:192.0.2.7"],
  ["2001:db8:1:2:3:4:5:6", "2001:db8:1:2"],
  ["2001:db8:1:2::6", "2001:db8:1:2"],
  ["2001:db8::", "2001:db8:0:0"],
  ["::1", "0:0:0:0"],
  ["fe80::1%eth0", "fe80:0:0:0"],
  [undefined, "unknown"],
])("the remote address %s is grouped under the client address %s", (remoteAddress, expected) => {
  expect(Client.of({ remoteAddress } as Socket).address).toBe(expected);
});
