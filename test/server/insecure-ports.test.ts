/** Which data directories let a node listen beyond loopback without TLS and `--insecure`. */
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { RaftLog } from "../../src/core/raft/log.ts";
import { type Command, encodeCommand } from "../../src/core/kv/commands/command.ts";
import { KvStore } from "../../src/core/kv/store.ts";
import { withLockedDisk } from "../../src/server/bootstrap/offline-disk.ts";
import { INSECURE_FILE } from "../../src/server/bootstrap/directory/file-names.ts";
import { checkInsecurePorts } from "../../src/server/insecure-ports.ts";
import { configWith } from "./config/configuration.ts";

const NO_TLS = "--client-listen 10.0.0.1 has no TLS";

function oldDirectory(): string {
  const folder = mkdtempSync(join(tmpdir(), "quorate-ports-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  cpSync(join(import.meta.dirname, "../golden/v0.1/n1"), folder, { recursive: true });
  return folder;
}

/** Runs both startup checks with `command` in the log. Returns the warnings. */
async function start(dataDir: string, command: Command): Promise<string> {
  const config = configWith({ "data-dir": dataDir, "client-listen": "10.0.0.1:4001" });
  const confirm = checkInsecurePorts(config);
  const entryAt = () => ({ kind: "command", data: encodeCommand(command) });
  const log = Object.setPrototypeOf({ applied: 0, lastIndex: 1, entryAt }, RaftLog.prototype);
  const opened = { raft: { core: { log } } };
  const warn = vi.fn<(line: string) => void>();
  await withLockedDisk(dataDir, (disk) => {
    const parts = { disk, opened, self: { joined: true }, store: new KvStore() };
    return confirm(parts as never, { warn } as never);
  });
  return warn.mock.calls.join();
}

test("a 0.1.0 directory only warns about missing TLS, until its marker is deleted", async () => {
  const folder = oldDirectory();
  expect(await start(folder, { type: "clock" })).toContain(NO_TLS);
  writeFileSync(join(folder, "reserve"), "");
  expect(await start(folder, { type: "format", format: 2 })).toContain(NO_TLS);
  rmSync(join(folder, INSECURE_FILE));
  await expect(start(folder, { type: "clock" })).rejects.toThrow(NO_TLS);
});

test.each<Command>([
  { type: "format", format: 2 },
  { type: "quota", bytes: 1_000_000, isDiskLow: false },
  { type: "bump", revision: 1_000 },
])(
  "a log with a $type command is not from 0.1.0, and needs --insecure without TLS",
  async (command) => {
    const folder = oldDirectory();
    await expect(start(folder, command)).rejects.toThrow(NO_TLS);
    expect(existsSync(join(folder, INSECURE_FILE))).toBe(false);
  },
);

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
