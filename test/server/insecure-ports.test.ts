/** Which settings let a node listen beyond loopback. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { configWith } from "./config/configuration.ts";

test("no file in the data directory replaces --insecure", () => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-ports-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const name of ["identity.json", "allow-insecure"]) writeFileSync(join(folder, name), "");
  const flags = { "data-dir": folder, "client-listen": "10.0.0.1:4001" };
  expect(() => configWith(flags)).toThrow("--client-listen 10.0.0.1 has no TLS");
});

test("in the Docker image, a node that listens on 0.0.0.0 has a default client URL", () => {
  const urlOf = (flags: Record<string, string>) => {
    const image = { DEFAULT_CLIENT_HOST: "127.0.0.1", QUORATE_CLIENT_LISTEN: "0.0.0.0:4001" };
    return configWith({ insecure: "true", ...flags }, image).clientUrl;
  };
  expect(urlOf({})).toBe("http://127.0.0.1:4001");
  expect(urlOf({ "client-listen": "10.0.0.1:6001" })).toBe("http://10.0.0.1:6001");
  expect(urlOf({ "client-url": "http://kv.example.com" })).toBe("http://kv.example.com");
});

const PEER_FILES = { "peer-cert-file": "c", "peer-key-file": "k", "peer-trusted-ca-file": "a" };
const CLIENT_FILES = { "cert-file": "c", "key-file": "k", "trusted-ca-file": "a" };

test.each([
  ["client-listen", { ...CLIENT_FILES, "client-cert-auth": "true" }, "allow-plain"],
  ["peer-listen", PEER_FILES, "allow-plain"],
  ["peer-listen", {}, "peer-auto-tls"],
])("--%s beyond loopback with %j needs --insecure for --%s", (port, files, weakening) => {
  const local = { ...files, [weakening]: "true" };
  const exposed = { ...local, [port]: "10.0.0.1:6001" };
  expect(() => configWith(exposed)).toThrow(new RegExp(`--${port} .*--${weakening}.*--insecure`));
  expect(() => configWith({ ...exposed, insecure: "true" })).not.toThrow();
  expect(() => configWith(local)).not.toThrow();
});
