/** The option `headers` takes what the class `Headers` takes. */
import { expect, test } from "vitest";
import { checkedHeaders } from "../../src/client/transport/headers.ts";

test.each(
  Object.entries({
    "no headers": undefined,
    "surrounding whitespace": { "X-Token": " secret\r\n", empty: "", latin: "\xe9\xa0" },
    "repeated names": { A: "1", a: "2", Cookie: "b=1", cookie: "c=2" },
    "values that are not strings": { a: 1, b: ["c", "d"] },
    "a list of pairs": [["A", "b"]],
    "an instance of Headers": new Headers({ A: "b" }),
  }),
)("normalizes %s as Headers does", (_, headers) => {
  expect(checkedHeaders(headers)).toEqual(Object.fromEntries(new Headers(headers)));
});

test.each([{ "a b": "c" }, { "": "c" }, { a: "b\nc" }, { a: "\0" }, { a: "€" }, "a", null])(
  "refuses %j with a TypeError",
  (headers) => expect(() => checkedHeaders(headers)).toThrow(TypeError),
);
