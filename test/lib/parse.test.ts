/** The parsers for user-supplied values, and the text file reader. */
import { Buffer } from "node:buffer";
import { expect, test } from "vitest";
import { parseJson } from "../../src/lib/json-problem.ts";
import { decodeText } from "../../src/lib/text.nodejs.ts";
import { withScheme } from "../../src/client/transport/endpoint.ts";
import { parseBoolean, parseDuration, parseList, parseSize } from "../../src/lib/parse.ts";
import { SAVED_AS } from "../support/text-encodings.ts";

test.each([
  [parseSize, { 4096: 4096, "2GB": 2e9, "2G": 2e9, "2Gi": 2 ** 31, "1.5 MiB": 1_572_864 }],
  [parseSize, { "": null, "1.5": null, "2,5GB": null, "-1": null, GB: null, "2iB": null }],
  [parseDuration, { "500ms": 500, "4.03s": 4030, "1h30m": 5_400_000, "1m0s": 60_000, "1d": 864e5 }],
  [parseDuration, { "": null, 5: null, "1h30": null, "1M": null, "-1s": null, "1,5s": null }],
  [parseBoolean, { TRUE: true, 1: true, yes: true, Off: false, 0: false, "": null, 2: null }],
])("%o parses these inputs: %j", (parse, cases) => {
  expect(Object.keys(cases).map((text) => parse(text))).toEqual(Object.values(cases));
});

test("a list ignores spaces and empty items, and rejects empty or invalid input", () => {
  const lists = [" on, off,", ",", "on,x"].map((text) => parseList(text, parseBoolean));
  expect(lists).toEqual([[true, false], null, null]);
});

test.each([
  ["localhost", "https://localhost:4001"],
  ["10.0.0.1:80/n1", "https://10.0.0.1:80/n1"],
  ["[::1]", "https://[::1]:4001"],
  [":4002", "https://127.0.0.1:4002"],
  ...["http://a", "ftp://a", "4001", "/a", ""].map((text) => [text, text]),
])("the address %j is expanded to the URL %j", (text, expected) => {
  expect(withScheme(text, "https")).toBe(expected);
});

test.each(SAVED_AS)("text is decoded identically with %s", (_, save) => {
  expect(decodeText(save("größe\n😀\n"), "FILE").trimEnd()).toBe("größe\n😀");
});

const UNMARKED = "FILE is not text, or is UTF-16 without a byte order mark: save it as UTF-8";

test.each([
  [Buffer.from("a\nb\nKöln\n", "latin1"), "FILE is not UTF-8 (line 3)"],
  [Buffer.from("\ufeffa\n\ud800b", "utf16le"), "FILE is not UTF-16LE (line 2)"],
  [Buffer.from("{}", "utf16le"), UNMARKED],
  [Buffer.from("{}", "utf16le").swap16(), UNMARKED],
  [Buffer.from("[".repeat(100_000)), "FILE is not JSON (line 1): it is nested too deeply"],
  [Buffer.from('{\n"a": 1,\n}'), "FILE is not JSON (line 3): remove the comma before }"],
  [Buffer.from('{\n"token": secret\n}'), "FILE is not JSON (line 2): invalid symbol"],
  [Buffer.from('{\n"a":\n'), "FILE is not JSON (line 2): unexpected end of the text"],
])("invalid text is reported with file and line (%#)", (bytes, message) => {
  const read = () => parseJson(decodeText(bytes, "FILE"), "FILE");
  expect(read).toThrow(expect.objectContaining({ message }));
});
