/** Passwords that are too long cost no work. */
import { expect, onTestFinished, test, vi } from "vitest";
import {
  hashPassword,
  isPassword,
  PASSWORD_CHARS_MAX,
} from "../../src/service/auth/node-secrets.ts";

test("a password that is too long is not normalized, which can take seconds", async () => {
  const hash = await hashPassword("right");
  const normalize = vi.spyOn(String.prototype, "normalize");
  onTestFinished(() => normalize.mockRestore());
  expect(await isPassword("a".repeat(PASSWORD_CHARS_MAX + 1), hash)).toBe(false);
  expect(normalize.mock.contexts.map(String)).toEqual([""]);
});
