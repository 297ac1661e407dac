/** Lists everything that a cluster stores, so that a test can tell what a command has changed. */
import { expect } from "vitest";
import type { QuorateClient } from "../../src/client/index.ts";
import type { CliFixture } from "./fixture.ts";

/** Maps the name of an object, such as `key app/a` or `user ann`, to its content. */
export type Facts = ReadonlyMap<string, string>;

/** Runs command lines without quotes, and asserts that each succeeds. */
export async function runAll(cli: CliFixture, ...lines: string[]): Promise<void> {
  for (const line of lines) {
    expect(await cli.call(line.split(" ")), line).toMatchObject({ code: 0 });
  }
}

export async function factsOf(client: QuorateClient): Promise<Facts> {
  const facts = new Map<string, string>();
  const add = (name: string, content: unknown) => facts.set(name, JSON.stringify(content));
  for await (const { key, value, modRevision, lease } of client.listAll()) {
    add(`key ${key}`, { value, modRevision, lease });
  }
  for await (const { id, ttlMs } of client.leases.list()) add(`lease ${id}`, ttlMs);
  for (const user of await client.users.list()) add(`user ${user.name}`, user);
  for (const role of await client.users.roles()) add(`role ${role.name}`, role);
  for (const { id, purpose } of await client.users.tokens()) add(`token ${purpose}`, id);
  for (const { prefix, eachChild, maxKeys, maxBytes } of await client.quotas.list()) {
    const scope = eachChild ? `each child of ${prefix}` : prefix;
    if (maxKeys !== null) add(`limit on keys of ${scope}`, maxKeys);
    if (maxBytes !== null) add(`limit on bytes of ${scope}`, maxBytes);
  }
  add("authentication", (await client.users.status()).enabled);
  add("history", await client.count({ revision: 1 }).catch(({ code }) => code));
  return facts;
}

/** The sorted names of the objects that were created, changed or deleted. */
export function changesBetween(before: Facts, after: Facts): string[] {
  const names = new Set([...before.keys(), ...after.keys()]);
  return [...names].filter((name) => before.get(name) !== after.get(name)).toSorted();
}
