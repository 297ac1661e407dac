/** Header compression, with the examples of its RFC and with invalid blocks. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { encodeFields, HpackDecoder } from "../../../src/net/http2/hpack.ts";
import { ErrorCode } from "../../../src/net/http2/protocol.ts";

function decode(decoder: HpackDecoder, hex: string) {
  return decoder.decode(Buffer.from(hex, "hex"))?.map(({ name, value }) => `${name} ${value}`);
}

test("decodes the requests of RFC 7541, appendix C.4", () => {
  const decoder = new HpackDecoder(1_000);
  const first = [":method GET", ":scheme http", ":path /", ":authority www.example.com"];
  expect(decode(decoder, "828684418cf1e3c2e5f23a6ba0ab90f4ff")).toEqual(first);
  expect(decode(decoder, "828684be5886a8eb10649cbf")).toEqual([...first, "cache-control no-cache"]);
  expect(decode(decoder, "828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf")).toEqual([
    ":method GET",
    ":scheme https",
    ":path /index.html",
    ":authority www.example.com",
    "custom-key custom-value",
  ]);
  expect(decode(decoder, "90bd")).toEqual(["accept-encoding gzip, deflate", "www-authenticate "]);
});

test("a repeated field decodes to the same object", () => {
  const fields = new HpackDecoder(1_000).decode(Buffer.from("4001610162be", "hex"));
  expect(fields).toHaveLength(2);
  expect(fields?.[1]).toBe(fields?.[0]);
});

test("an oversized header list still updates the dynamic table", () => {
  const decoder = new HpackDecoder(100);
  expect(decode(decoder, `${"82".repeat(10)}4001610162`)).toBeUndefined();
  expect(decode(decoder, "be")).toEqual(["a b"]);
});

test.each([
  ["index 0", "80"],
  ["an index beyond the table", "be"],
  ["an entry that a size update has evicted", "204001610162be"],
  ["a size update after a field", "8220"],
  ["a table above the limit", "3fe21f"],
  ["an endless integer", "ffffffffffffff01"],
  ["a string that is cut off", "000561"],
  ["EOS in a string", "0184ffffffff"],
  ["padding of eight bits", "0181ff"],
  ["padding with zeros", "018100"],
])("refuses %s", (_what, hex) => {
  const error = expect.objectContaining({ code: ErrorCode.compression });
  expect(() => decode(new HpackDecoder(1_000), hex)).toThrow(error);
});

test("encoded fields round-trip", async () => {
  const unit = fc.integer({ min: 0, max: 255 }).map((code) => String.fromCharCode(code));
  const value = fc.oneof(fc.constantFrom("", "200"), fc.string({ unit, size: "large" }));
  const field = fc.tuple(fc.constantFrom(":status", "etag", "www-authenticate", "x-y"), value);
  await fc.assert(
    fc.property(fc.array(field), (fields) => {
      const decoded = new HpackDecoder(1e6).decode(encodeFields(fields));
      expect(decoded?.map(({ name, value }) => [name, value])).toEqual(fields);
    }),
  );
});
