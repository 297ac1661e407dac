/** The cache of verified passwords and signed tokens. */
import { expect, test } from "vitest";
import type { Millis } from "../../src/lib/clock.ts";
import { CredentialCache } from "../../src/service/auth/credential-cache.ts";

const ann = { user: "ann", authRevision: 1 };
const eve = { user: "eve", authRevision: 1 };

test("one user with many tokens does not evict other users", () => {
  const proofs = new CredentialCache({ now: () => 0 as Millis });
  proofs.add("ann's", ann);
  for (let at = 0; at < 10_500; at++) proofs.add(`eve's ${at}`, eve);
  expect(proofs.find("ann's")).toBe(ann);
  expect(proofs.find("eve's 10499")).toBe(eve);
  expect(proofs.find("eve's 0")).toBe(undefined);
});

test("an entry expires at the end of its TTL", () => {
  let now = 0;
  const proofs = new CredentialCache({ now: () => now as Millis });
  proofs.add("ann's", ann, 10);
  now = 9;
  expect(proofs.find("ann's")).toBe(ann);
  now = 10;
  expect(proofs.find("ann's")).toBe(undefined);
});
