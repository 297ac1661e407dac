/** An operator who knows only the messages, and does what they say. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { inspectDisk } from "../../../src/server/bootstrap/inspect.ts";
import { recover } from "../../../src/server/offline/recover.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

/** Runs an offline command on a copy of the simulated disk, and copies the result back. */
export async function onRealFiles({ disk }, command) {
  const folder = temporaryFolder();
  for (const [name, bytes] of disk.copy()) writeFileSync(join(folder, name), bytes);
  await command(folder);
  const files = readdirSync(folder).map((name) => [name, readFileSync(join(folder, name))]);
  disk.restoreFiles(new Map(files.map(([name, bytes]) => [name, new Uint8Array(bytes)])));
}

/** Returns the losses that `recover` reports. */
export async function recoverAndStart(machine, name, beforeEntry?) {
  const losses = [];
  const options = {
    beforeEntry,
    onLoss: (loss) => losses.push({ ...loss, entries: [...loss.entries] }),
  };
  await onRealFiles(machine, (dataDir) => recover({ name, dataDir }, options));
  machine.founders = [machine.id];
  machine.start();
  return losses;
}

export function rebuild(machine) {
  machine.disk.wipe();
  machine.founders = null;
  machine.start();
}

function logEndOf(machine) {
  const { entriesBetween, snapshots, lastIndex } = inspectDisk(machine.disk, machine.id);
  const [last] = entriesBetween(lastIndex, lastIndex);
  const { index, term } = last ?? snapshots.at(-1).meta;
  return { machine, index, term };
}

/** Follows the advice of a node that has exited. Returns the reported losses. */
export async function followAdvice(victim) {
  const { site, refusal } = victim;
  const others = site.machines.filter((each) => each !== victim);
  // The first step never loses data.
  expect(/ \(1\) .* \(2\) /.exec(refusal)[0]).not.toContain("--i-accept-data-loss");
  const here = /quorate recover --name (\S+) --data-dir \/data\/\S+ --i-accept/.exec(refusal);
  if (here) return recoverAndStart(victim, here[1]);
  expect(refusal).toMatch(/To rebuild this node, .* an empty --data-dir, .* --join/);
  // A leader without a quorum steps down within this time.
  await site.runUntil(() => false, 1_500);
  if (!refusal.includes("Otherwise stop all members") || site.leaders.length > 0) {
    rebuild(victim);
    return [];
  }
  for (const other of others) await other.stop();
  const ends = others.map(logEndOf);
  const own = /entry (\d+) of term (\d+).* If none is, .* --before-entry (\d+)/.exec(refusal);
  if (own) ends.push({ machine: victim, index: +own[1], term: +own[2], beforeEntry: +own[3] });
  const [{ machine, beforeEntry }] = ends.sort((a, b) => b.term - a.term || b.index - a.index);
  const losses = await recoverAndStart(machine, machine.id, beforeEntry);
  for (const each of site.machines) if (each !== machine) rebuild(each);
  return losses;
}
