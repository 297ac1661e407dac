/** Rate limits and fair ordering of password checks. */
import { setImmediate as turn } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import type { Clock, Millis } from "../../src/lib/clock.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { RateLimit } from "../../src/lib/rate-limit.ts";
import { Passwords } from "../../src/service/auth/passwords.ts";
import { Lab, within } from "./lab.ts";

const ofAnn = (password: string) => ({ user: "ann", password });

const hashOf = (password: string) => `the hash of ${password}`;

/** Uses a fake hash, because a real one takes 100 ms. */
function passwordsBy(clock: Clock): Passwords {
  return new Passwords(clock, (password, hash) => turn(hash === hashOf(password)));
}

/** Until the test ends, no limit refills, and no check waits after a wrong password. */
function stopClock(): void {
  const now = vi.spyOn(nodeClock, "now").mockReturnValue(nodeClock.now());
  onTestFinished(() => now.mockRestore());
}

test("an address that guesses passwords does not delay other addresses", async () => {
  const passwords = passwordsBy(nodeClock);
  const hash = hashOf("right");
  const order: string[] = [];
  const check = async (password: string, client: string) => {
    const isRight = await passwords.check(ofAnn(password), hash, { client });
    order.push(`${client}: ${isRight}`);
  };
  const guesses = Array.from({ length: 8 }, (_, at) => check(`wrong ${at}`, "guesser"));
  await Promise.all([...guesses, check("right", "ann"), check("right", "bob")]);
  // The first guess started immediately, and the second was queued before the other clients.
  const guess = "guesser: false";
  expect(order.slice(0, 4)).toEqual([guess, guess, "ann: true", "bob: true"]);
});

test("an address gets ten guesses, even if they are concurrent", async () => {
  // Stop the clock, because each second would allow one more guess.
  const passwords = passwordsBy({ ...nodeClock, now: () => 0 as Millis });
  const guesses = Array.from({ length: 30 }, (_, at) =>
    passwords.check(ofAnn(`${at}`), null, { client: "guesser" }),
  );
  const ends = await Promise.allSettled(guesses);
  expect(ends.filter(({ status }) => status === "fulfilled")).toHaveLength(10);
});

test("concurrent requests with the same password all succeed", async () => {
  const passwords = passwordsBy(nodeClock);
  const hash = hashOf("right");
  const requests = Array.from({ length: 1_000 }, () =>
    passwords.check(ofAnn("right"), hash, { client: "ann" }),
  );
  expect(new Set(await Promise.all(requests))).toEqual(new Set([true]));
  // The password has changed meanwhile.
  const other = hashOf("other");
  const [before, after] = [hash, other].map((each) =>
    passwords.check(ofAnn("other"), each, { client: "ann" }),
  );
  expect([await before, await after]).toEqual([false, true]);
});

test("guesses for unknown users are rate limited like those for real users", async () => {
  const lab = await Lab.start(["n1"]);
  onTestFinished(() => lab.close());
  const { authenticator } = (await lab.leader()).service;
  stopClock();
  const guesses = Array.from({ length: 200 }, (_, at) => {
    return authenticator.verify({ user: `user ${at}`, password: "same" }, "guesser");
  });
  const ends = await Promise.allSettled(guesses);
  expect(ends.at(0)).toMatchObject({ reason: { code: "WRONG_PASSWORD" } });
  expect(ends.at(-1)).toMatchObject({ reason: { code: "TOO_MANY_REQUESTS" } });
});

test("a password cached for another address does not bypass the rate limit", async () => {
  const lab = await Lab.start(["n1"]);
  onTestFinished(() => lab.close());
  const { authenticator, users } = (await lab.leader()).service;
  await users.enable("right", within());
  const signIn = (password: string, client: string) =>
    authenticator.identify({ credentials: { password: { user: "root", password } }, client });
  await signIn("right", "owner");
  stopClock();
  const guesses = [...Array.from({ length: 200 }, (_, at) => `wrong ${at}`), "right"];
  const ends = await Promise.allSettled(guesses.map((guess) => signIn(guess, "guesser")));
  expect(ends.at(-1)).toMatchObject({ reason: { code: "TOO_MANY_REQUESTS" } });
  for (const client of ["owner", "new"]) {
    expect(await signIn("right", client)).toMatchObject({ user: "root" });
  }
});

const STOPPED_CLOCK = { ...nodeClock, now: () => 0 as Millis };
const LIMITED = { code: "TOO_MANY_REQUESTS" };

test("retries of an old password are rate limited without blocking the new password", async () => {
  const passwords = passwordsBy(STOPPED_CLOCK);
  const hash = hashOf("new");
  for (let count = 0; count < 10; count++) {
    expect(await passwords.check(ofAnn("old"), hash, { client: "proxy" })).toBe(false);
  }
  await expect(passwords.check(ofAnn("old"), hash, { client: "proxy" })).rejects.toMatchObject(
    LIMITED,
  );
  expect(await passwords.check(ofAnn("new"), hash, { client: "proxy" })).toBe(true);
  expect(await passwords.check(ofAnn("old"), hashOf("old"), { client: "proxy" })).toBe(true);
});

test("guesses are limited per user, and to twenty per address", async () => {
  const passwords = passwordsBy(STOPPED_CLOCK);
  const guess = async (userOf: (at: number) => string) => {
    const guesses = Array.from({ length: 15 }, (_, at) =>
      passwords.check({ user: userOf(at), password: `${at}` }, null, { client: "proxy" }),
    );
    return (await Promise.allSettled(guesses)).filter(({ status }) => status === "fulfilled");
  };
  expect(await guess(() => "bob")).toHaveLength(10);
  expect(await passwords.check(ofAnn("right"), hashOf("right"), { client: "proxy" })).toBe(true);
  expect(await guess((at) => `user ${at}`)).toHaveLength(10);
});

test("a cached password is accepted during a flood of guesses, until it is changed", async () => {
  const lab = await Lab.start(["n1"]);
  onTestFinished(() => lab.close());
  const { users } = (await lab.leader()).service;
  await users.enable("right", within());
  const call = () => ({ ...within(60_000), client: "proxy" });
  const login = (password: string) => users.login({ user: "root", password }, call());
  await login("right");
  stopClock();
  const ends = await Promise.allSettled(Array.from({ length: 11 }, (_, at) => login(`${at}`)));
  expect(ends.at(-1)).toMatchObject({ reason: LIMITED });
  expect(await login("right")).toEqual(expect.any(String));
  const author = { user: "root", authRevision: users.status.revision };
  await users.setPassword({ user: "root", password: "other" }, { ...call(), author });
  await expect(login("right")).rejects.toMatchObject(LIMITED);
});

test("a failed attempt does not retain the user name", async () => {
  const take = vi.spyOn(RateLimit.prototype, "take");
  onTestFinished(() => take.mockRestore());
  await passwordsBy(nodeClock).check({ user: "\0".repeat(256), password: "" }, null, {
    client: "a",
  });
  expect(take.mock.calls.map(([key]) => key.length <= 64)).toEqual([true, true, true]);
});
