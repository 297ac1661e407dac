/** The page `/ui` must write and delete the key that it shows, whatever its name is. */
import { expect, test, vi } from "vitest";
import { keyFromPath } from "../../src/http/request.ts";

test("a key has a path that neither browsers nor nodes take for that of another key", async () => {
  vi.stubGlobal("sessionStorage", { getItem: () => null });
  type Page = { readonly keyPath: (key: string) => string };
  const { keyPath } = (await import(import.meta.resolve("../../src/ui/api.js"))) as Page;
  for (const key of [
    "app/name",
    "x/../victim",
    "x/./victim",
    "victim/",
    "victim//",
    "a b?c#d%2F",
  ]) {
    const { pathname } = new URL(keyPath(key), "http://127.0.0.1:4001");
    expect(keyFromPath(pathname, "/v1/kv/")).toBe(key);
  }
});
