/** A request fails rather than lose a condition, an expiry or a selection. */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { NodeInfo } from "../../src/http/routes/status.ts";
import { routesOf } from "../../src/http/server.ts";
import { Gate } from "../../src/service/gate.ts";
import type { Lab, LabNode } from "../service/lab.ts";
import { parseRaw, Site } from "./site.ts";

let site: Site;
let lab: Lab;
let node: LabNode;

beforeAll(async () => {
  ({ site, lab, node } = await Site.singleNode());
  await site.send("/v1/leases", { method: "POST", body: { id: 7, ttl: 600 } });
  await site.send("/v1/kv/k", { method: "PUT", body: { value: "1" } });
});

afterAll(async () => {
  await site.close();
  await lab.close();
});

const JSON_TYPE = "content-type: application/json";
const FORM_TYPE = "content-type: application/x-www-form-urlencoded";
const EVENTS = "accept: text/event-stream";
const VALUE = '{"value":"2"}';

/** The method with the URL, the body, and the headers. A body is JSON unless a header differs. */
type Row = readonly [line: string, body?: string, ...headers: string[]];

/** Sends raw bytes, because a client would merge headers, and drop the body of a GET. */
async function statusOf([line, body = "", ...headers]: Row): Promise<number> {
  const isTyped = body === "" || headers.some((header) => header.startsWith("content-type"));
  const isChunked = headers.includes("transfer-encoding: chunked");
  const head = [
    `${line} HTTP/1.1`,
    "host: localhost",
    ...(isTyped ? [] : [JSON_TYPE]),
    ...(isChunked ? [] : [`content-length: ${body.length}`]),
    ...headers,
  ];
  const connection = await site.connect();
  connection.send(`${head.join("\r\n")}\r\n\r\n${body}`);
  const { status } = parseRaw(await connection.until(/\r\n\r\n/));
  connection.destroy();
  return status;
}

async function expectRefusal(row: Row, status = 400): Promise<void> {
  const before = node.service.revision;
  expect(await statusOf(row)).toBe(status);
  expect(node.service.revision).toBe(before);
}

const txnPut = (fields: string) => `{"success":[{"put":{"key":"k","value":"2",${fields}}}]}`;

const REFUSED: Readonly<Record<string, readonly Row[]>> = {
  "a null or empty value": [
    ...["version", "ttl", "lease"].flatMap((name): Row[] => [
      [`PUT /v1/kv/k?${name}=`, VALUE],
      [`PUT /v1/kv/k?${name}`, VALUE],
      [`PUT /v1/kv/k?${name}=undefined`, VALUE],
      ["PUT /v1/kv/k", `{"value":"2","${name}":null}`],
      ["POST /keys/k/", `{"value":"2","${name}":""}`],
      ["POST /v1/txn", txnPut(`"${name}":null`)],
    ]),
    ["PUT /v1/kv/k?ttl=0", VALUE],
    ["PUT /v1/kv/k?lease=0", VALUE],
    ["PUT /v1/kv/k", VALUE, "if-match:"],
    ["PUT /v1/kv/k", VALUE, "if-none-match:"],
    ["PUT /v1/kv/k", VALUE, "idempotency-key:"],
    ["DELETE /v1/kv/k?version="],
    ["DELETE /v1/kv?prefix="],
    ["DELETE /v1/kv?prefix=&all"],
    ["DELETE /v1/locks/job?token="],
    ["POST /v1/txn", '{"compare":null}'],
    ["POST /v1/txn", '{"compare":[{"key":"k","version":null}]}'],
    ["POST /v1/txn", '{"compare":[{"key":"k"}]}'],
    ["POST /v1/leases", '{"ttl":5,"id":null}'],
    ["POST /v1/tokens", '{"user":"ann","ttl":null}'],
    ["GET /v1/kv/k?revision="],
    ["GET /v1/kv?end="],
    ["GET /v1/kv?cursor="],
    ["GET /v1/watch?key=k&since="],
    ["GET /v1/watch?key=k&events="],
  ],
  "an option that is given twice": [
    ["PUT /v1/kv/k?version=9", '{"value":"2","version":1}'],
    ["PUT /v1/kv/k?ttl=5", '{"value":"2","ttl":600}'],
    ["PUT /v1/kv/k?ttl=5", '{"value":"2","lease":7}'],
    ["PUT /v1/kv/k?ttl=keep&lease=7", VALUE],
    ["PUT /v1/kv/k?version=9&%76ersion=1", VALUE],
    ["PUT /v1/kv/k", VALUE, "if-match: *", 'if-match: "1"'],
    ["PUT /v1/kv/k", VALUE, 'if-none-match: "1"', "if-none-match: *"],
    ["PUT /v1/kv/k", VALUE, "idempotency-key: a", "idempotency-key: b"],
    ["GET /v1/watch?key=k", "", "last-event-id: 1", "last-event-id: 2"],
    ["GET /v1/watch?key=k&prefix=a"],
    ["GET /v1/kv?prefix=k&start=a"],
    ["GET /v1/kv/k?revision=2&at=2026-01-01T00:00:00Z"],
    ["GET /v1/kv?revision=2&at=2026-01-01T00:00:00Z"],
    ["DELETE /v1/kv?prefix=a&all"],
  ],
  "an option in the body of a request that has no body": [
    ["DELETE /v1/kv/k", '{"version":9}'],
    ["DELETE /keys/k/", "version=9", FORM_TYPE],
    ["DELETE /v1/kv?all", '{"prefix":"a"}'],
    ["PUT /v1/leases/7", '{"ttl":5}'],
    ["GET /v1/kv", '{"prefix":"a"}'],
    ["GET /v1/kv", "prefix=a", FORM_TYPE],
    ["GET /v1/kv", "8\r\nprefix=a\r\n0\r\n\r\n", "transfer-encoding: chunked"],
    ["HEAD /v1/kv/k", '{"revision":1}'],
    ["GET /v1/watch?key=k", '{"since":1}'],
    ["GET /keys/k/", '{"since":1}', EVENTS],
  ],
  "an option that does not apply": [
    ["POST /v1/kv/k/increment?version=9"],
    ["POST /v1/kv/k/increment?ttl=5"],
    ["POST /v1/kv/k/increment?prev"],
    ["POST /v1/kv/k/increment", '{"ttl":5}'],
    ["PUT /keys/k/?prev", VALUE],
    ["PUT /v1/kv/k", '{"value":"2","prev":true}'],
    ["DELETE /v1/kv/k?ttl=5"],
    ["DELETE /v1/kv?prefix=k&version=9"],
    ["DELETE /v1/kv?prefix=k&limit=1"],
    ["DELETE /v1/kv?prefix=k&prev"],
    ["POST /v1/txn?ttl=5", txnPut('"prev":true')],
    ["POST /v1/txn", txnPut('"version":9')],
    ["POST /v1/locks/job?wait=5s", '{"ttl":5}'],
    ["GET /keys/k/?revision=1"],
    ["GET /v1/kv/k?max_stale=1s"],
    ["GET /v1/kv/k?revision=2&since=1"],
    ["GET /v1/kv/k?revision=2", "", EVENTS],
    ["GET /v1/kv/k", "", EVENTS, 'if-match: "1"'],
    ["GET /keys/k/", "", EVENTS, 'if-none-match: "1"'],
  ],
};

test.each(Object.entries(REFUSED).flatMap(([kind, rows]) => rows.map((row) => [kind, row])))(
  "%s is refused: %j",
  (_kind, row) => expectRefusal(row as Row),
);

test.each<Row>([
  ["PUT /v1/kv/k", '{"value":"2","version":9}', FORM_TYPE],
  ["PUT /v1/kv/k", "value=2&version=9", FORM_TYPE],
  ["PUT /v1/kv/k", '{"value":"2","version":9}', "content-type: text/plain", JSON_TYPE],
  ["POST /keys/k/", '{"value":"2","version":9}', "content-type: text/plain"],
  ["POST /v1/kv/k/increment", "by=5", FORM_TYPE],
  ["POST /v1/cluster/leader", "target=n2", FORM_TYPE],
])("a body of another type is refused: %s %s %s", (...row) => expectRefusal(row, 415));

const { serviceRoutes } = routesOf(new Gate(), {} as NodeInfo);
const unconditionalWrites = serviceRoutes.filter(({ methods, headers }) => {
  return methods[0] !== "get" && !headers.includes("If-Match");
});

test.each(unconditionalWrites)("$id refuses an ETag", async ({ methods: [method], example }) => {
  const line = `${method.toUpperCase()} ${example.url}`;
  const body = example.body === undefined ? "" : JSON.stringify(example.body);
  await expectRefusal([line, body, 'if-match: "1"']);
  await expectRefusal([line, body, "if-none-match: *"]);
});

test.each<Row>([
  ["GET /v1/kv/k", ""],
  ["GET /v1/kv/k", "{}"],
  ["GET /v1/kv/k", "null"],
  ["GET /v1/kv/k", "0\r\n\r\n", "transfer-encoding: chunked"],
])("a read may have a body that says nothing: %s %j", async (...row) => {
  expect(await statusOf(row)).toBe(200);
});

test.each<Row>([
  ["GET /v1/watch?key=k"],
  ["GET /v1/watch?key=k&since=1"],
  ["GET /v1/watch?key=k", "", "last-event-id: 1"],
])("a watch waits for min_revision, wherever it starts: %s %s %s", (line, ...rest) => {
  return expectRefusal([`${line}&min_revision=999&timeout=50ms`, ...rest], 504);
});
