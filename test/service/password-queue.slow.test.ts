/** The bounds and the order of password checks when many clients sign in at once. */
import { setImmediate as turn } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";
import { Passwords } from "../../src/service/auth/passwords.ts";
import { ManualClock } from "../core/watch/fixtures.ts";

const FLEET = 1_000;
const QUEUE_MAX = 2_000;
const WAIT_MS_MAX = 300_000;
const RIGHT = "right";

const times = <T>(count: number, make: (at: number) => T) =>
  Array.from({ length: count }, (_, at) => make(at));

/** Uses a fake hash, which takes no time. Timers fire only when the test advances the clock. */
function start() {
  const clock = new ManualClock();
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  const compare = vi.fn((password: string) => released.then(() => password === RIGHT));
  const passwords = new Passwords(clock, compare);
  /** The outcome is whether the password is right, or an error code. */
  const signIn = (user: string, client: string, password = RIGHT) => {
    const closers = new Set<() => void>();
    const onClose = (run: () => void) => {
      closers.add(run);
      return () => void closers.delete(run);
    };
    const sent = {
      outcome: "waits" as boolean | string,
      cancel() {
        for (const run of closers) run();
      },
    };
    passwords.check({ user, password }, `the hash of ${user}`, { client, scope: { onClose } }).then(
      (isRight) => (sent.outcome = isRight),
      (error) => (sent.outcome = error.code),
    );
    return sent;
  };
  /** Lets the checks run, with up to `pauses` pauses after wrong passwords. */
  const run = async (pauses = 0) => {
    release();
    await turn();
    for (let count = 0; count < pauses; count++) {
      clock.pass(1);
      await turn();
    }
  };
  return { clock, compare, signIn, run };
}

/** How many sign-ins have each outcome. */
function tally(all: readonly { readonly outcome: boolean | string }[]) {
  const groups = Map.groupBy(all, ({ outcome }) => outcome);
  return Object.fromEntries([...groups].map(([outcome, { length }]) => [outcome, length]));
}

const shared = () => "shared";
const own = (host: number) => `host ${host}`;
const FLEETS = [
  ["one user at many addresses", shared, own],
  ["many users at many addresses", own, own],
  ["many users at one address", own, shared],
  ["one user at one address", shared, shared],
] as const;

test.each(FLEETS)("%s sign in at once, without waiting for a timer", async (_, userOf, atOf) => {
  const { compare, signIn, run } = start();
  const hosts = times(FLEET, (host) => signIn(userOf(host), atOf(host)));
  await run();
  expect(tally(hosts)).toEqual({ true: FLEET });
  expect(compare).toHaveBeenCalledTimes(userOf === shared ? 1 : FLEET);
});

test.each(FLEETS)("%s sign in while a guesser fills the queue", async (_, userOf, atOf) => {
  const { signIn, run } = start();
  const flood = (name: string) =>
    times(QUEUE_MAX, (at) => signIn(userOf(0), "guesser", `${name} ${at}`));
  const before = flood("before");
  const hosts = times(FLEET, (host) => signIn(userOf(host), atOf(host)));
  const after = flood("after");
  await run(20);
  expect(tally(hosts)).toEqual({ true: FLEET });
  expect(tally([...before, ...after])).toEqual({
    false: 10,
    TOO_MANY_REQUESTS: 2 * QUEUE_MAX - 10,
  });
});

test("hosts with the same outdated password cost one hash, and are each limited", async () => {
  const { compare, signIn, run } = start();
  const hosts = times(FLEET, (host) => signIn("shared", own(host), "old"));
  await run();
  expect(tally(hosts)).toEqual({ false: FLEET });
  expect(compare).toHaveBeenCalledTimes(1);
  const guesses = times(20, (at) => signIn("shared", own(7), `${at}`));
  await run(20);
  expect(tally(guesses)).toEqual({ false: 9, TOO_MANY_REQUESTS: 11 });
});

test("unknown users do not share a result, whose speed would reveal them", async () => {
  const compare = vi.fn(async () => false);
  const passwords = new Passwords(nodeClock, compare);
  for (const user of ["ann", "bob"])
    await passwords.check({ user, password: "same" }, null, { client: user });
  expect(compare).toHaveBeenCalledTimes(2);
});

test("the next hash waits after a wrong password", async () => {
  const { clock, signIn, run } = start();
  const guesses = times(2, (host) => signIn(own(host), own(host), "wrong"));
  await turn();
  clock.pass(50);
  await run(100);
  expect(tally(guesses)).toEqual({ false: 1, waits: 1 });
  await run(1);
  expect(tally(guesses)).toEqual({ false: 2 });
});

test("a guesser that cancels its waiting guesses learns nothing from them", async () => {
  const { signIn, run } = start();
  signIn("shared", "owner");
  await run();
  const guesses = [];
  for (const password of [...times(50, String), RIGHT]) {
    const guess = signIn("shared", "guesser", password);
    await run();
    guess.cancel();
    guesses.push(guess);
  }
  await run(20);
  expect(tally(guesses)).not.toHaveProperty("true");
  expect(tally(guesses).false).toBeLessThanOrEqual(10);
});

test("the queue refuses checks beyond its limit, and recovers", async () => {
  const { signIn, run } = start();
  const hosts = times(1 + QUEUE_MAX + 5, (host) => signIn("shared", own(host)));
  await turn();
  expect(tally(hosts.slice(-5))).toEqual({ TOO_MANY_REQUESTS: 5 });
  await run();
  expect(tally(hosts)).toEqual({ true: 1 + QUEUE_MAX, TOO_MANY_REQUESTS: 5 });
  const repeated = times(FLEET, (host) => signIn("shared", own(QUEUE_MAX + host)));
  await run();
  expect(tally(repeated)).toEqual({ true: FLEET });
});

test("a sign-in gives up after waiting for five minutes", async () => {
  const { clock, signIn, run } = start();
  const [running, waiting] = times(2, (host) => signIn(own(host), own(host)));
  clock.pass(WAIT_MS_MAX);
  await turn();
  expect(waiting?.outcome).toBe("waits");
  clock.pass(1);
  await run();
  expect([running?.outcome, waiting?.outcome]).toEqual([true, "READ_TIMEOUT"]);
});

test("cancelled sign-ins cost no hash, and no turn of their address", async () => {
  const { compare, signIn, run } = start();
  times(5, (at) => signIn("shared", "guesser", `${at}`));
  for (const each of times(FLEET, (host) => signIn(own(host), "proxy"))) each.cancel();
  const patient = signIn("patient", "proxy");
  await run(2);
  expect(patient.outcome).toBe(true);
  expect(compare.mock.calls.map(([password]) => password)).toEqual(["0", "1", RIGHT, "2"]);
});

test("a client that times out and tries again keeps its place", async () => {
  const { signIn, run } = start();
  signIn("first", "first");
  signIn("impatient", "impatient").cancel();
  times(5, (host) => signIn(own(host), own(host), "wrong"));
  const repeated = signIn("impatient", "impatient");
  await run();
  expect(repeated.outcome).toBe(true);
});
