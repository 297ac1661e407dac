/** Hashes of passwords and tokens. */
import { expect, onTestFinished, test, vi } from "vitest";
import { tokenId } from "../../src/service/auth/names.ts";
import {
  hashPassword,
  hashToken,
  verifyPassword,
  newToken,
  PASSWORD_CHARS_MAX,
} from "../../src/service/auth/node-secrets.ts";

test("a password that is too long is not normalized, which can take seconds", async () => {
  const hash = await hashPassword("right");
  const normalize = vi.spyOn(String.prototype, "normalize");
  onTestFinished(() => normalize.mockRestore());
  expect(await verifyPassword("a".repeat(PASSWORD_CHARS_MAX + 1), hash)).toBe(false);
  expect(normalize.mock.contexts.map(String)).toEqual([""]);
});

test("no token has an id that the command line would read as an option", () => {
  const ids = Array.from({ length: 2_000 }, () => tokenId(hashToken(newToken())));
  expect(ids.filter((id) => id.startsWith("-"))).toEqual([]);
});
