/** Tokens expire on time on every node, even without writes. */
import { afterEach, expect, test, vi } from "vitest";
import { eventually } from "../support/until.ts";
import { Lab, within } from "./lab.ts";

let lab: Lab;
afterEach(() => lab.close());

test("a token expires on a follower without other writes", async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
  const { users, authenticator } = (await lab.follower()).service;
  await users.enable("secret", within());
  const author = await authenticator.verify({ user: "root", password: "secret" }, "");
  lab.stopClock();
  const wanted = { user: "root", purpose: "test", ttlMs: 1_000 };
  const { token } = await users.createToken(wanted, { ...within(), author });
  const sent = { credentials: { token }, client: "", deadline: within().deadline };
  expect(await authenticator.identify(sent)).toMatchObject({ user: "root" });
  lab.resumeClock();
  await eventually(() => expect(authenticator.known(sent)).toBeUndefined());
});

test("using a session renews it once a tenth of its TTL has passed", async () => {
  lab = await Lab.start(["n1"], { limits: { sessionMs: 1_000_000 } });
  const { service, node } = await lab.leader();
  await service.users.enable("secret", within());
  const token = await service.users.login({ user: "root", password: "secret" }, within());
  const sent = { credentials: { token }, client: "" };
  const start = node.clusterTime();
  const submit = vi.spyOn(node, "submit");
  const useAt = (ms: number) => {
    const time = vi.spyOn(node, "clusterTime").mockReturnValue(start + ms);
    expect(service.authenticator.known(sent)).toMatchObject({ user: "root" });
    time.mockRestore();
  };
  useAt(50_000);
  expect(submit).not.toHaveBeenCalled();
  useAt(200_000);
  expect(submit).toHaveBeenCalledOnce();
});
