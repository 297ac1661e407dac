/** The client's type for error codes lists the codes of the server. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { STATUS_CODES } from "../../src/http/errors.ts";

test("the client's type has every code of the server, and no other", () => {
  const source = readFileSync(new URL("../../src/client/error-code.ts", import.meta.url), "utf8");
  const [, union = ""] = source.split("type ServerErrorCode =");
  expect(union.match(/[A-Z_]+/g)).toEqual(Object.keys(STATUS_CODES).sort());
});
