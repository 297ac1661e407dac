/** Opens the data directory of a simulated machine, as the server does at startup. */
import { assert } from "../../../src/lib/assert.ts";
import type { KvResult } from "../../../src/core/kv/store.ts";
import { markJoined, PeerRegistry, readIdentity } from "../../../src/core/driver/identity.ts";
import {
  openOrRepair,
  recoveringIdentity,
  replaceIdentity,
  type RepairResult,
  type RepairOptions,
} from "../../../src/core/driver/repair.ts";
import type { NodeId } from "../../../src/core/raft/types.ts";
import { DamageError, StorageError } from "../../../src/core/storage/storage-error.ts";
import type { SimDisk } from "./disk.ts";

/** A machine whose process is starting. */
export interface StartingMachine {
  readonly id: NodeId;
  readonly disk: SimDisk;
  readonly incarnation: string;
  /** The index of the entry that added the machine, or 0 for an initial member. */
  readonly epoch: number;
  readonly generation: number;
  /** The node may have lost acknowledged entries or votes. */
  readonly hasLost: boolean;
  /** A bit flip was injected into the disk. */
  readonly hasFlipped: boolean;
  /** The node has run before, so its peers know it. */
  hasRun: boolean;
  readonly trace: (line: string) => void;
}

/** Calls `done` with the opened node, its identity and its peer registry. */
export function openData(
  machine: StartingMachine,
  options: Omit<RepairOptions<KvResult>, "identity" | "newIncarnation" | "canRebuild">,
  done: (repaired: RepairResult<KvResult>, peerRegistry: PeerRegistry) => void,
): void {
  const { disk, id, incarnation, epoch: since } = machine;
  const newIncarnation = () => `${id}.${machine.generation}`;
  const { bootstrap } = options.raft;
  const voters = bootstrap.voters.length;
  const fresh = { cluster: "sim", id, incarnation, joined: false, since, voters, bootstrap };
  readOrReplace(disk, { ...fresh, incarnation: newIncarnation() }, (found) => {
    // Peers would detect that the node previously had a different data directory.
    const unknown = machine.hasRun ? recoveringIdentity(fresh, newIncarnation()) : fresh;
    // Data is lost only while the others are a quorum. test/server/diagnosis covers the rest.
    const repair = { newIncarnation, canRebuild: () => true };
    openOrRepair({ ...options, ...repair, identity: found ?? unknown }, (repaired) => {
      if (repaired instanceof StorageError) throw repaired;
      const { identity, damage } = repaired;
      if (damage !== null) machine.trace(`${id} is damaged: ${damage}`);
      const mayBeDamaged = machine.hasFlipped || machine.hasLost;
      assert(damage === null || mayBeDamaged, "an intact disk was reported as damaged");
      markJoined(disk, identity, () => {
        machine.hasRun = true;
        openPeerRegistry(machine, (peerRegistry) => {
          done({ ...repaired, identity: { ...identity, joined: true } }, peerRegistry);
        });
      });
    });
  });
}

/** Calls `done` with the identity, or with null if the directory is new. */
export function readOrReplace(disk, fresh, done): void {
  try {
    done(readIdentity(disk));
  } catch (error) {
    if (!(error instanceof DamageError)) throw error;
    replaceIdentity(disk, fresh, done);
  }
}

function openPeerRegistry(
  { disk, hasFlipped }: StartingMachine,
  done: (peerRegistry: PeerRegistry) => void,
): void {
  try {
    done(new PeerRegistry(disk));
  } catch (error) {
    if (!(error instanceof DamageError)) throw error;
    assert(hasFlipped, "an intact file was reported as damaged");
    PeerRegistry.setAside(disk, () => done(new PeerRegistry(disk)));
  }
}
