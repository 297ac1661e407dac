/** Watch events and followed entries have the lease of their key. The node is a scripted server. */
import { expect, onTestFinished, test } from "vitest";
import { until } from "../support/until.ts";
import { clientOf, take } from "./fixtures.ts";
import { respond, serve } from "./scripted-node.ts";

const LARGE_ID = "9223372036854775807";
const METADATA = { value: "v", encoding: "utf8", version: 1, create_revision: 2, mod_revision: 2 };
const LISTED = { key: "a/listed", ...METADATA, lease: 7 };
const WRITTEN = { key: "a/written", ...METADATA, mod_revision: 3, lease: LARGE_ID };

async function clientOfLeasedKeys() {
  const url = await serve((response) => {
    const path = response.req.url;
    if (path.startsWith("/v1/watch")) {
      const data = JSON.stringify({ ...WRITTEN, prev: { ...WRITTEN, lease: 8 } });
      response.writeHead(200, { "quorate-node": "n1" });
      response.write(`id: 3\nevent: put\ndata: ${data}\n\n`);
    } else if (path.startsWith("/v1/kv/")) {
      respond(response, path.endsWith("listed") ? LISTED : WRITTEN);
    } else {
      respond(response, { items: [LISTED], prefixes: [], cursor: null, revision: 2 });
    }
  });
  return clientOf({ endpoints: [url] });
}

test("a put event and its previous entry have their leases", async () => {
  const client = await clientOfLeasedKeys();
  const events = client.watch({ prefix: "a/", initial: true, previous: true });
  expect(await take(events, 3)).toMatchObject([
    { key: LISTED.key, lease: 7 },
    { type: "synced" },
    { key: WRITTEN.key, lease: LARGE_ID, previous: { lease: 8 } },
  ]);
  await events.return();
});

test("a followed entry has the fields of get, whether it was listed or written", async () => {
  const client = await clientOfLeasedKeys();
  const followed = await client.followPrefix("a/");
  onTestFinished(() => followed.close());
  await until("the event has arrived", () => followed.value.has(WRITTEN.key));
  for (const { key } of [LISTED, WRITTEN]) {
    expect(followed.value.get(key)).toMatchObject(await client.get(key));
  }
});
