/** Settings can restore every limit that 0.6.0 derived from the memory. */
import { expect, test } from "vitest";
import { memoryLimits, raisedLimitsWarning } from "../../../src/server/config/memory.ts";

const MIB = 1024 * 1024;
const UNSET = {
  clientConnections: null,
  requestMemoryBytes: null,
  logMemoryBytes: null,
  backupMemoryBytes: null,
  certFile: null,
  autoTls: false,
};

function limitsOfRelease(bytes: number) {
  const requests = Math.max(Math.min(bytes / 8, 512 * MIB), 80 * MIB);
  return {
    clientConnections: Math.min(Math.floor((bytes - 40 * MIB) / (40 * 1024)), 12_288),
    requests,
    pendingWrites: requests / 4,
    backup: requests / 2,
    log: bytes / 4,
    results: 32 * MIB,
    oldState: Math.min(bytes / 16, 64 * MIB),
  };
}

test.for([256, 512, 640, 1_024, 2_048, 4_096])(
  "the limits of 0.6.0 can be set at %i MiB",
  (mib) => {
    const old = limitsOfRelease(mib * MIB);
    const settings = {
      ...UNSET,
      autoTls: true,
      clientConnections: old.clientConnections,
      requestMemoryBytes: old.requests,
      logMemoryBytes: old.log,
      backupMemoryBytes: old.backup,
    };
    for (const [name, limit] of Object.entries(memoryLimits(settings, mib * MIB))) {
      expect(limit, name).toBeGreaterThanOrEqual(old[name]);
    }
    expect(raisedLimitsWarning(settings, mib * MIB)).toContain("--client-connections");
  },
);

test("the default number of connections follows the memory and TLS, without a warning", () => {
  const at = (mib, autoTls) => memoryLimits({ ...UNSET, autoTls }, mib * MIB).clientConnections;
  expect([at(1_024, false), at(1_024, true), at(65_536, true)]).toEqual([8_382, 2_794, 12_288]);
  for (let mib = 32; mib < 8_192; mib += 7) {
    expect(raisedLimitsWarning({ ...UNSET, autoTls: true }, mib * MIB)).toBeNull();
  }
});

test.for([
  [{ clientConnections: 8_382 }, null],
  [{ logMemoryBytes: 133 * MIB, requestMemoryBytes: 128 * MIB }, null],
  [{ clientConnections: 12_288 }, /--client-connections may need 96 MiB more/],
  [{ clientConnections: 1_000, logMemoryBytes: 200 * MIB }, null],
  [{ requestMemoryBytes: 256 * MIB }, /--request-memory-bytes may need 160 MiB more/],
  [{ logMemoryBytes: 256 * MIB }, /--log-memory-bytes may need/],
  [{ backupMemoryBytes: 64 * MIB }, /--backup-memory-bytes may need/],
] as const)("at 1 GiB, the warning for %j is %s", ([settings, expected]) => {
  const warning = raisedLimitsWarning({ ...UNSET, ...settings }, 1_024 * MIB);
  expect(warning).toEqual(expected && expect.stringMatching(expected));
});
