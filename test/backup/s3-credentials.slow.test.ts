/** Which credentials sign the requests to S3, and when they are fetched. */
import { readFileSync, writeFileSync } from "node:fs";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { until } from "../support/until.ts";
import { EMPTY_LIST, serve, stubAwsEnvironment } from "./s3-mock.ts";

const MINUTE = 60_000;
/** Servers differ in the error for a key that they do not know. */
const STATUSES = { InvalidAccessKeyId: 403, AccessDenied: 403, Unauthorized: 401 };

let credentialsFile: string;
/** The SDK's warnings would be lines in a node's log that are not JSON. */
let warn;

beforeEach(() => {
  credentialsFile = stubAwsEnvironment();
  warn = vi.spyOn(console, "warn");
  vi.useFakeTimers({ toFake: ["Date"] });
  onTestFinished(() => {
    warn.mockRestore();
    vi.useRealTimers();
  });
});

/** Returns a function that lists the bucket, and resolves to the key id and the region it used. */
async function bucket(refusals: Record<string, string> = {}) {
  let used;
  const { target } = await serve(({ headers }, response) => {
    const [, id, region] = /Credential=(\w+)\/\d+\/([^/]+)/.exec(headers.authorization);
    used = { id, region };
    if (refusals[id] === undefined) response.end(EMPTY_LIST);
    else {
      const status = STATUSES[refusals[id]] ?? 400;
      response.writeHead(status).end(`<Error><Code>${refusals[id]}</Code></Error>`);
    }
  });
  return () => target.list().then(() => used);
}

/** Serves a container's credentials. Each response has a new key id, and is valid for an hour. */
async function containerRole() {
  const role = { isDown: false, fetches: 0 };
  const { url } = await serve((_, response) => {
    const AccessKeyId = `key${++role.fetches}`;
    if (role.isDown) return response.writeHead(500).end();
    const Expiration = new Date(Date.now() + 60 * MINUTE).toISOString();
    const credentials = { AccessKeyId, SecretAccessKey: "s", Token: "t", Expiration };
    return response.end(JSON.stringify(credentials));
  });
  vi.stubEnv("AWS_ACCESS_KEY_ID", undefined);
  vi.stubEnv("AWS_CONTAINER_CREDENTIALS_FULL_URI", url);
  return role;
}

test("keys in the environment take precedence over AWS_PROFILE, whose region applies", async () => {
  writeFileSync(credentialsFile, "[other]\naws_access_key_id=own\naws_secret_access_key=s\n");
  writeFileSync(`${credentialsFile}.config`, "[profile other]\nregion = eu-west-1\n");
  vi.stubEnv("AWS_PROFILE", "other");
  const list = await bucket();
  expect(await list()).toEqual({ id: "id", region: "eu-west-1" });
  vi.stubEnv("AWS_ACCESS_KEY_ID", undefined);
  expect(await (await bucket())()).toEqual({ id: "own", region: "eu-west-1" });
  expect(warn).not.toHaveBeenCalled();
});

test.for([
  [undefined, "second"],
  ["first", "first"],
])("beside AWS_DEFAULT_PROFILE, AWS_PROFILE=%s selects the profile %s", async ([given, id]) => {
  const profiles = ["default", "first", "second"].map(
    (name) => `[${name}]\naws_access_key_id=${name}\naws_secret_access_key=s\nregion=${name}\n`,
  );
  writeFileSync(credentialsFile, profiles.join(""));
  vi.stubEnv("AWS_ACCESS_KEY_ID", undefined);
  vi.stubEnv("AWS_PROFILE", given);
  vi.stubEnv("AWS_DEFAULT_PROFILE", "second");
  expect(await (await bucket())()).toEqual({ id, region: id });
});

test.for(Object.keys(STATUSES))("a credential_process runs again only after %s", async (name) => {
  const [script, runs] = [`${credentialsFile}.sh`, `${credentialsFile}.runs`];
  const keys = `{"Version":1,"AccessKeyId":"key%d","SecretAccessKey":"s"}`;
  writeFileSync(script, `echo >>${runs}; printf '${keys}' $(wc -l <${runs})`);
  writeFileSync(`${credentialsFile}.config`, `[default]\ncredential_process = sh ${script}\n`);
  vi.stubEnv("AWS_ACCESS_KEY_ID", undefined);
  const refusals = {};
  const list = await bucket(refusals);
  await Promise.all([list(), list(), list()]);
  await list();
  expect(readFileSync(runs)).toHaveLength(1);
  refusals["key1"] = name;
  await expect(list()).rejects.toMatchObject({ name });
  expect((await list()).id).toBe("key2");
});

test("credentials that the server calls expired early are fetched again at once", async () => {
  await containerRole();
  const list = await bucket({ key1: "ExpiredToken" });
  expect((await list()).id).toBe("key2");
});

test("temporary credentials are fetched once, and again before they expire", async () => {
  const [role, list] = [await containerRole(), await bucket()];
  for (let left = 3; left > 0; left--) await list();
  expect(role.fetches).toBe(1);
  vi.advanceTimersByTime(56 * MINUTE);
  await until("the new key is used", async () => (await list()).id === "key2");
  for (let left = 3; left > 0; left--) await list();
  expect(role.fetches).toBe(2);
});

test("while their source is down, credentials are used until they expire", async () => {
  const [role, list] = [await containerRole(), await bucket()];
  await list();
  role.isDown = true;
  // In the last minute, an operation waits for the attempt to renew them.
  vi.advanceTimersByTime(59.5 * MINUTE);
  expect((await list()).id).toBe("key1");
  const { fetches } = role;
  for (let left = 18; left > 0; left--) expect((await list()).id).toBe("key1");
  expect(role.fetches).toBe(fetches);
  expect(warn).not.toHaveBeenCalled();

  role.isDown = false;
  vi.advanceTimersByTime(MINUTE);
  expect((await list()).id).toBe(`key${fetches + 1}`);
});

test("a missing permission does not discard credentials whose source is down", async () => {
  const refusals: Record<string, string> = { key1: "AccessDenied" };
  const [role, list] = [await containerRole(), await bucket(refusals)];
  await expect(list()).rejects.toMatchObject({ name: "AccessDenied" });
  role.isDown = true;
  delete refusals["key1"];
  expect((await list()).id).toBe("key1");
});
