/** Tokens end in time on every node, also while nobody writes. */
import { afterEach, expect, test } from "vitest";
import { eventually } from "../eventually.ts";
import { Lab, within } from "./lab.ts";

let lab: Lab;
afterEach(() => lab.close());

test("a token ends on a follower, although nothing else is written (X15)", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const { users, authenticator } = (await lab.follower()).service;
  await users.enable("secret", within());
  const author = await authenticator.verify({ user: "root", password: "secret" }, "");
  const wanted = { user: "root", purpose: "test", ttlMs: 1_000 };
  const { token } = await users.createToken(wanted, { ...within(), author });
  const sent = { credentials: { token }, client: "", deadline: within().deadline };
  expect(await authenticator.identify(sent)).toMatchObject({ user: "root" });
  await eventually(() => expect(authenticator.known(sent)).toBeUndefined());
});
