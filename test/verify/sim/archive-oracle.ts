/** Tells which states a simulated location has, regardless of generations and labels. */
import { decodePart, parseListing } from "../../../src/backup/layout/archive-format.ts";
import { readStored } from "../../../src/backup/reading/backup-file.ts";
import { parseBackupName } from "../../../src/backup/targets/target.ts";
import { decodeType } from "../../../src/core/kv/commands/command.ts";
import type { SimLocation } from "./backup-location.ts";

/** The revisions that follow from one backup. */
export interface Held {
  readonly name: string;
  readonly from: number;
  readonly to: number;
  /** Whether files of its log have later entries, or had them before they were damaged. */
  readonly isBeforeHole: boolean;
}

/** Decodes each file once. */
const decoded = new WeakMap<Buffer, unknown>();

/** What the intact files of one era hold, by the position of their backups. */
export async function heldBy(location: SimLocation, era: number): Promise<Held[]> {
  const backups = [];
  /** How much each entry raises the revision. The simulation writes only with puts. */
  const steps = new Map<number, number>();
  let highest = 0;
  for (const [path, { bytes, isListed, isIntact }] of location.writtenIn(era)) {
    const { parts, labels } = await parseListing([path.split("/").at(-1)]);
    const [[part], backup] = [parts, parseBackupName(path, 0)];
    highest = Math.max(highest, part?.index ?? 0, labels[0]?.index ?? 0);
    if (!isListed || !isIntact) continue;
    if (part !== undefined) {
      if (!decoded.has(bytes)) decoded.set(bytes, decodePart(part, bytes).entries);
      for (const { index, kind, data } of decoded.get(bytes))
        steps.set(index, Number(kind === "command" && decodeType(data) === "put"));
    } else if (backup !== null) {
      if (!decoded.has(bytes)) {
        const { store, meta } = await readStored(location.reader, backup, {});
        decoded.set(bytes, { name: path, from: store.revision, index: meta.index });
      }
      backups.push(decoded.get(bytes));
    }
  }
  return backups
    .sort((one, other) => one.index - other.index)
    .map(({ name, from, index }) => {
      let to = from;
      while (steps.has(index + 1)) to += steps.get(++index);
      return { name, from, to, isBeforeHole: highest > index };
    });
}
