/** A retried write never reports a value as absent because its response omits the value. */
import { expect, test } from "vitest";
import { isTransient } from "../../src/client/error.ts";
import { clientOf, failureOf } from "./fixtures.ts";
import { respond, serve } from "./scripted-node.ts";

const UPDATED = { version: 2, create_revision: 3, mod_revision: 9 };
const CREATED = { version: 1, create_revision: 9, mod_revision: 9 };
const OLD = { key: "k", value: "old", version: 1, create_revision: 3, mod_revision: 3 };
const PUT = { put: { key: "k", value: "v", previous: true } };
const DELETE = { delete: { key: "k", previous: true } };
const DELETE_PREFIX = { deletePrefix: { prefix: "a/", previous: true } };
const GET = { get: { key: "k" } };
const NO_ITEMS = { get: { items: [], count: 1, more: true } };

/** A node that loses its first response, and then responds with `replay`. */
async function replaying(replay: object) {
  const requests: string[] = [];
  const url = await serve((response, body) => {
    if (requests.push(body) === 1) response.destroy();
    else respond(response, replay);
  });
  return { client: clientOf({ endpoints: [url] }), requests };
}

function txnOf(operation: object, result: object, succeeded = true) {
  const operations = [{ delete: { key: "other" } }, operation];
  return {
    write: (client) => client.txn({ [succeeded ? "success" : "failure"]: operations }),
    replay: { succeeded, revision: 9, results: [{ delete: { deleted: 1 } }, result] },
    details: { revision: 9, succeeded },
  };
}

const OMITTING = Object.entries({
  "a put": {
    write: (client) => client.put("k", "v", { previous: true }),
    replay: { key: "k", ...UPDATED },
    details: { revision: 9 },
  },
  "a put in a transaction": txnOf(PUT, { put: UPDATED }),
  "a delete in a transaction": txnOf(DELETE, { delete: { deleted: 1 } }),
  "a delete of a prefix": txnOf(DELETE_PREFIX, { delete: { deleted: 3 } }),
  "a get": txnOf(GET, NO_ITEMS),
  "a get of keys": txnOf({ get: { prefix: "a/", keysOnly: true } }, NO_ITEMS),
  "a get after a failed comparison": txnOf(GET, NO_ITEMS, false),
});

test.for(OMITTING)("%s without its values rejects as applied", async ([, row]) => {
  const { client, requests } = await replaying({ ...row.replay, values_omitted: true });
  const error = await failureOf(row.write(client));
  expect(error).toMatchObject({ code: "VALUES_OMITTED", outcome: "applied", retryable: false });
  expect(error.details).toEqual(row.details);
  expect(error.message).toMatch(/was applied.*no longer available/);
  expect(isTransient(error)).toBe(false);
  expect(requests).toHaveLength(2);
});

test("a write rejects whenever the node says that it has omitted values", async () => {
  const { client } = await replaying({ deleted: 1, revision: 9, values_omitted: true });
  await expect(client.delete("k")).rejects.toMatchObject({ code: "VALUES_OMITTED" });
});

test.for([
  [PUT, { put: CREATED }, { put: { previous: null } }],
  [PUT, { put: { ...CREATED, prev: null } }, { put: { previous: null } }],
  [PUT, { put: { ...UPDATED, prev: OLD } }, { put: { previous: { value: "old" } } }],
  [{ put: { key: "k", value: "v" } }, { put: UPDATED }, { put: { version: 2 } }],
  [DELETE, { delete: { deleted: 0 } }, { delete: { previous: [] } }],
  [DELETE, { delete: { deleted: 0, prev: [] } }, { delete: { previous: [] } }],
  [DELETE, { delete: { deleted: 1, prev: [OLD] } }, { delete: { previous: [{ value: "old" }] } }],
  [GET, { get: { items: [], count: 0, more: false } }, { get: { items: [] } }],
  [GET, { get: { items: [OLD], count: 2, more: true } }, { get: { items: [{ value: "old" }] } }],
  [{ get: { key: "k", countOnly: true } }, NO_ITEMS, { get: { count: 1 } }],
])("%j resolves with the complete result %j", async ([operation, result, expected]) => {
  const { write, replay } = txnOf(operation, result);
  const { client } = await replaying(replay);
  expect((await write(client)).results[1]).toMatchObject(expected);
});

test("a put that has created its key has no previous value to omit", async () => {
  const { client } = await replaying({ key: "k", ...CREATED });
  expect((await client.put("k", "v", { previous: true })).previous).toBeNull();
});
