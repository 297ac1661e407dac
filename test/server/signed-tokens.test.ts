/** JWTs (`--auth-token jwt,…`): key validation at startup, and token verification. */
import { createHmac, generateKeyPairSync, sign } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { openSignedTokens } from "../../src/server/signed-tokens.ts";

const folder = mkdtempSync(join(tmpdir(), "quorate-jwt-"));
afterAll(() => rmSync(folder, { recursive: true }));

/** Writes both keys as PEM, and returns them. */
function keys(name: string, namedCurve: string) {
  const pair = generateKeyPairSync("ec", {
    namedCurve,
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
  writeFileSync(join(folder, `${name}.pub`), pair.publicKey);
  writeFileSync(join(folder, `${name}.key`), pair.privateKey);
  return pair;
}

const own = keys("own", "P-256");
const foreign = keys("foreign", "P-256");
keys("other-curve", "P-384");

function setting(method: string, publicKey: string, privateKey?: string): string {
  const secret = privateKey === undefined ? "" : `,priv-key=${join(folder, privateKey)}`;
  return `jwt,sign-method=${method},pub-key=${join(folder, publicKey)}${secret}`;
}

test("mismatched keys are rejected at startup, not at first use", async () => {
  const wrong = [
    setting("HS256", "own.pub"),
    setting("none", "own.pub"),
    setting("RS256", "own.pub"),
    setting("ES256", "other-curve.pub"),
    setting("ES256", "own.pub", "foreign.key"),
    setting("ES256", "own.pub", "other-curve.key"),
  ];
  for (const each of wrong) {
    await expect(openSignedTokens(each), each).rejects.toThrow(/--auth-token has keys that cannot/);
  }
  expect(await openSignedTokens(setting("ES256", "own.pub"))).not.toBeNull();
});

test("the key file may be UTF-16, and the TTL may combine several units", async () => {
  writeFileSync(join(folder, "wide.key"), `\ufeff${own.privateKey}`, "utf16le");
  const tokens = await openSignedTokens(`${setting("ES256", "own.pub", "wide.key")},ttl=1h30m`);
  const verified = await tokens?.verify(await tokens.sign({ user: "ann", authRevision: 3 }));
  expect(verified?.leftMs).toBeGreaterThan(3_600_000);
});

test("only unexpired tokens signed with the configured key are accepted", async () => {
  const tokens = await openSignedTokens(setting("ES256", "own.pub", "own.key"));
  const author = { user: "ann", authRevision: 3 };
  expect(await tokens?.verify((await tokens.sign(author)) ?? "")).toMatchObject({ author });

  const claims = { username: "root", revision: 3, exp: Math.floor(Date.now() / 1_000) + 60 };
  const encoded = (value: object) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const made = (alg: string, payload: object, signed: (text: string) => Buffer) => {
    const text = `${encoded({ alg })}.${encoded(payload)}`;
    return `${text}.${signed(text).toString("base64url")}`;
  };
  const by = (key: string) => (text: string) => {
    return sign("sha256", Buffer.from(text), { key, dsaEncoding: "ieee-p1363" });
  };
  const hmac = (text: string) => createHmac("sha256", own.publicKey).update(text).digest();
  expect(await tokens?.verify(made("ES256", claims, by(own.privateKey)))).not.toBeNull();
  const forged = [
    made("none", claims, () => Buffer.alloc(0)),
    made("HS256", claims, hmac),
    made("ES256", claims, hmac),
    made("ES256", claims, by(foreign.privateKey)),
    made("ES256", { ...claims, exp: claims.exp - 120 }, by(own.privateKey)),
    made("ES256", { ...claims, exp: undefined }, by(own.privateKey)),
  ];
  for (const token of forged) expect(await tokens?.verify(token), token).toBeNull();
});

test("a private key is enough to both sign and verify tokens", async () => {
  const tokens = await openSignedTokens(`jwt, priv-key=${folder}/own.key,sign-method=ES256,ttl=,`);
  const verifier = await openSignedTokens(setting("ES256", "own.pub"));
  const author = { user: "ann", authRevision: 3 };
  const token = await tokens.sign(author);
  expect(await tokens.verify(token)).toMatchObject({ author });
  expect(await verifier.verify(token)).toMatchObject({ author });
});

test("the HS256 secret is the exact content of its file, which must not be empty", async () => {
  const path = join(folder, "a=secret");
  writeFileSync(path, "secret\n");
  const tokens = await openSignedTokens(`jwt,priv-key=${path},sign-method=HS256`);
  const token = await tokens.sign({ user: "ann", authRevision: 3 });
  const [header, payload, signature] = token.split(".");
  const hmac = createHmac("sha256", "secret\n").update(`${header}.${payload}`);
  expect(signature).toBe(hmac.digest("base64url"));
  expect(await tokens.verify(token)).not.toBeNull();
  writeFileSync(path, "");
  await expect(openSignedTokens(`jwt,priv-key=${path},sign-method=HS256`)).rejects.toThrow(path);
});
