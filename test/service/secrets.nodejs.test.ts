/** Hashes of passwords and tokens. */
import { expect, onTestFinished, test, vi } from "vitest";
import { tokenId } from "../../src/service/auth/names.ts";
import {
  hashPassword,
  hashToken,
  verifyPassword,
  newToken,
  PASSWORD_CHARS_MAX,
} from "../../src/service/auth/secrets.nodejs.ts";

test("an overlong password skips Unicode normalization, which can take seconds", async () => {
  const hash = await hashPassword("right");
  const normalize = vi.spyOn(String.prototype, "normalize");
  onTestFinished(() => normalize.mockRestore());
  expect(await verifyPassword("a".repeat(PASSWORD_CHARS_MAX + 1), hash)).toBe(false);
  expect(normalize.mock.contexts.map(String)).toEqual([""]);
});

test("a token id never looks like a command-line option", () => {
  const ids = Array.from({ length: 2_000 }, () => tokenId(hashToken(newToken())));
  expect(ids.filter((id) => id.startsWith("-"))).toEqual([]);
});
