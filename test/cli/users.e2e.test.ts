/** `quorate auth`, `user`, `role` and `token` against a real node. */
import { expect, onTestFinished, test } from "vitest";
import { until } from "../support/until.ts";
import { parseJsonLines, printed } from "./run.ts";
import { CliFixture } from "./fixture.ts";

test("users, roles and tokens control access while authentication is enabled", async () => {
  const fixture = await CliFixture.start({ size: 1 });
  onTestFinished(() => fixture.end());
  const root = { env: { QUORATE_USER: "root:first" } };
  const ann = { env: { QUORATE_USER: "ann:second" } };

  expect(await fixture.run(["auth", "enable"])).toMatchObject({ code: 2, stdout: "" });
  const enabled = await fixture.run(["auth", "enable"], { input: "first\n", terminal: true });
  expect(enabled.stderr).toBe("");
  expect(enabled.stdout).toMatch(/^authentication is enabled, and root has full access: add/);
  const refused = await fixture.call(["get", "a"]);
  expect(refused).toMatchObject({ code: 3, stdout: "" });
  expect(refused.stderr).toMatch(
    /^quorate: AUTH_REQUIRED: .*; use --user, QUORATE_TOKEN or --cert/,
  );
  expect(printed(await fixture.call(["auth", "status"], root))).toEqual({
    enabled: true,
    user: "root",
  });

  const rights = ["--read-write", "app/", "--read", "shared/"];
  const role = await fixture.call(["role", "set", "app", ...rights], { ...root, terminal: true });
  expect(role.stdout).toBe("app: readwrite app/*, read shared/*\n");
  const user = ["user", "set", "ann", "--password", "--role", "app"];
  expect(printed(await fixture.run(user, { ...root, input: "second\n" }))).toEqual({
    name: "ann",
    roles: ["app"],
    password: true,
  });
  expect((await fixture.call(["put", "app/a", "1"], ann)).code).toBe(0);
  const watch = fixture.start(["watch", "--prefix", "app/", "--initial"], ann);
  await until("ann sees her own keys", () => watch.stdout.includes("app/a"));
  const txn = JSON.stringify({ success: [{ put: { key: "app/b", value: "2" } }] });
  expect(await fixture.run(["txn"], { ...ann, input: txn })).toMatchObject({ code: 0, stderr: "" });
  const from = fixture.endpoints.replace("//", "//ann:second@");
  const copied = await fixture.run(["import", "etcd", "--from", from, "--prefix", "app/"], ann);
  expect(copied).toMatchObject({ code: 6, stderr: expect.stringContaining("without revisions") });
  expect(copied.stdout).toContain('{"compared":2,"differing":0}');
  const denied = await fixture.call(["put", "other", "1"], ann);
  expect(denied.stderr).toMatch(/^quorate: PERMISSION_DENIED: ann does not have permission/);
  expect((await fixture.call(["user", "list"], ann)).stderr).toContain("PERMISSION_DENIED");
  expect(
    parseJsonLines(await fixture.call(["user", "list"], root)).map(({ name }) => name),
  ).toEqual(["ann", "root"]);

  const made = printed(await fixture.call(["token", "create", "--purpose", "deploy"], ann));
  const program = { env: { QUORATE_TOKEN: String(made["token"]) } };
  expect(printed(await fixture.call(["auth", "status"], program))).toMatchObject({ user: "ann" });
  expect(parseJsonLines(await fixture.call(["token", "list"], ann))).toMatchObject([
    { id: made["id"], user: "ann", purpose: "deploy" },
  ]);
  expect((await fixture.call(["token", "list", "-o", "table"], ann)).stdout).toMatch(
    / (90d|89d23h\d+m)\n$/,
  );
  const mistaken = await fixture.call(["token", "revoke", String(made["token"])], ann);
  expect(mistaken.stderr).toContain("take an id from the list of tokens");
  expect((await fixture.call(["token", "revoke", String(made["id"])], ann)).code).toBe(0);
  expect(await fixture.call(["get", "app/a"], program)).toEqual({
    code: 3,
    stdout: "",
    stderr: expect.stringContaining("INVALID_TOKEN") as string,
  });

  expect((await fixture.call(["token", "create", "--raw"], ann)).stdout).toMatch(
    /^quorate_[\w-]+\n$/,
  );
  expect((await fixture.call(["user", "delete", "ann"], root)).code).toBe(0);
  expect((await fixture.call(["get", "app/a"], ann)).stderr).toContain("WRONG_PASSWORD");
  expect((await fixture.call(["auth", "disable"], root)).code).toBe(0);
  expect((await fixture.call(["get", "app/a"])).stdout).toContain("1");
});
