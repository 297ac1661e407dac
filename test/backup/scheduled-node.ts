/** Runs an archiver as a node does, on the real clock. */
import { tickMsOf } from "../../src/backup/writing/archive-steps.ts";
import { Archiver } from "../../src/backup/writing/archiver.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";

export function startArchiver({ source, target, settings, jobs, lines, warnings = [] }): Archiver {
  const all = { backupMs: 86_400_000, partMs: 20, keep: 100, queueBytesMax: 1e8, ...settings };
  const job = jobs.every("the backups", tickMsOf(all), () => archiver.tick());
  const note = (line: string) => lines.push(line);
  const warn = (line: string) => [lines, warnings].forEach((list) => list.push(line));
  const archiver = new Archiver({
    source: {
      id: "n1",
      wal: { retainFrom() {} },
      rank: () => 0,
      voters: () => 1,
      mayPeerContinue: async () => true,
      peerClaims: async () => [],
      peerArchivedIndexes: async () => [],
      fetchReports: async () => {},
      memberRetentions: () => [],
      isEncryptedByPeer: () => false,
      clusterId: () => "abcd",
      origin: () => null,
      isQuarantined: () => false,
      isCatchingUp: () => false,
      peerMs: 500,
      isConfirmed: () => true,
      divergences: () => 0,
      ...source,
    },
    target,
    settings: all,
    clock: nodeClock,
    wallClock: () => Date.now(),
    log: { info: note, warn },
    pause: () => new Promise((resolve) => nodeClock.defer(resolve)),
    tickNow: job.run,
    signal: jobs.signal,
  });
  archiver.follow();
  return archiver;
}
