/** Hashes of passwords and tokens. */
import { expect, onTestFinished, test, vi } from "vitest";
import { isSamePassword } from "../../src/core/kv/auth/password-hash.ts";
import { tokenId } from "../../src/service/auth/names.ts";
import {
  hashForEtcd,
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

const LONG = "x".repeat(72);

test.each([
  ["set in Quorate", hashPassword, "first", "first", true],
  ["set in etcd", hashForEtcd, "first", "first", true],
  ["that is replaced", hashPassword, "first", "second", false],
  ["that differs only where bcrypt does not look", hashPassword, `${LONG}a`, `${LONG}b`, false],
])("a password %s is compared when it is set again", async (_, hash, before, after, isSame) => {
  const stored = await hash(before);
  const replacement = await hashPassword(after, stored);
  expect(isSamePassword(stored, replacement)).toBe(isSame);
  expect(await verifyPassword(before, replacement)).toBe(isSame);
  expect(await verifyPassword(after, replacement)).toBe(true);
});

test("a token id never looks like a command-line option", () => {
  const ids = Array.from({ length: 2_000 }, () => tokenId(hashToken(newToken())));
  expect(ids.filter((id) => id.startsWith("-"))).toEqual([]);
});
