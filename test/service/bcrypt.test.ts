/** Every password gets a hash that etcd can check, and that earlier releases ignore. */
import { compareSync } from "bcryptjs";
import { expect, onTestFinished, test } from "vitest";
import { extractBcryptHash } from "../../src/core/kv/auth/password-hash.ts";
import { importUsers } from "../../src/service/auth/import-users.ts";
import { hashPassword } from "../../src/service/auth/secrets.nodejs.ts";
import { startEtcdSite } from "../etcd/api/etcd-site.ts";
import { within } from "./lab.ts";

test("a password from an earlier release gets a bcrypt hash at the next sign-in", async () => {
  const site = await startEtcdSite();
  onTestFinished(() => site.close());
  const { users } = site.service;
  const whole = await hashPassword("pw");
  expect(compareSync("pw", extractBcryptHash(whole) ?? "")).toBe(true);
  const old = whole.split("$").slice(0, 3).join("$");
  await users.change({ type: "enable", passwordHash: old }, within());
  const { revision } = users.status;
  await users.login({ user: "root", password: "pw" }, within(30_000));
  const asRoot = { ...within(), author: { user: "root", authRevision: revision } };
  const { passwordHash } = await users.user("root", asRoot);
  expect(passwordHash?.startsWith(`${old}$`)).toBe(true);
  expect(compareSync("pw", extractBcryptHash(passwordHash ?? "") ?? "")).toBe(true);
  expect(users.status.revision).toBe(revision);
  // Importing the same password from etcd changes nothing either.
  const user = {
    name: "root",
    passwordHash: extractBcryptHash(passwordHash ?? ""),
    roles: ["root"],
  };
  expect(await importUsers(site.service, { user, role: undefined, replaces: true }, asRoot)).toBe(
    false,
  );
});
