/** The simulated disk's directory, which tracks visible and durable file names separately. */
import type { Random } from "../../../src/lib/random.ts";
import type { Inode } from "./inode.ts";

type NameChange =
  | { readonly kind: "create"; readonly name: string; readonly inode: Inode }
  | { readonly kind: "remove"; readonly name: string }
  | { readonly kind: "rename"; readonly name: string; readonly to: string; readonly inode: Inode };

interface PendingName {
  readonly change: NameChange;
  inFlight: boolean;
}

export class Directory {
  /** The names visible to the process. */
  private names = new Map<string, Inode>();
  private durable = new Map<string, Inode>();
  private pending: PendingName[] = [];

  list(): readonly string[] {
    return [...this.names.keys()].sort();
  }

  get(name: string): Inode | undefined {
    return this.names.get(name);
  }

  /** Includes each inode once, even if it has two names. */
  inodes(): ReadonlySet<Inode> {
    return new Set(this.names.values());
  }

  change(change: NameChange): void {
    applyName(this.names, change);
    this.pending.push({ change, inFlight: change.kind !== "remove" });
  }

  sync(): void {
    for (const { change } of this.pending) applyName(this.durable, change);
    this.pending = [];
  }

  /** Simulates power loss: each unsynced change may be lost. */
  cutPower(random: Random): void {
    this.names = new Map(this.durable);
    for (const { change } of this.pending) {
      if (random.below(2) === 0) applyName(this.names, change);
    }
    this.durable = new Map(this.names);
    this.pending = [];
  }

  /** Simulates a process crash: an in-flight change may be lost. */
  endProcess(random: Random): void {
    this.names = new Map(this.durable);
    this.pending = this.pending.filter(({ change, inFlight }) => {
      const isDone = !inFlight || random.below(2) === 0;
      if (isDone) applyName(this.names, change);
      return isDone;
    });
    for (const pending of this.pending) pending.inFlight = false;
  }

  /** Durably replaces a file, or deletes it if `inode` is null. */
  put(name: string, inode: Inode | null): void {
    for (const names of [this.names, this.durable]) {
      if (inode === null) names.delete(name);
      else names.set(name, inode);
    }
  }

  fork(): Directory {
    const copy = new Directory();
    const inodes = new Map<Inode, Inode>();
    const copyOf = (inode: Inode): Inode => {
      const known = inodes.get(inode);
      if (known !== undefined) return known;
      const made = { durable: inode.durable, pending: inode.pending.map((each) => ({ ...each })) };
      inodes.set(inode, made);
      return made;
    };
    for (const [name, inode] of this.names) copy.names.set(name, copyOf(inode));
    for (const [name, inode] of this.durable) copy.durable.set(name, copyOf(inode));
    copy.pending = this.pending.map(({ change, inFlight }) => ({
      change: change.kind === "remove" ? change : { ...change, inode: copyOf(change.inode) },
      inFlight,
    }));
    return copy;
  }
}

function applyName(names: Map<string, Inode>, change: NameChange): void {
  switch (change.kind) {
    case "create":
      names.set(change.name, change.inode);
      return;
    case "remove":
      names.delete(change.name);
      return;
    case "rename":
      if (names.get(change.name) === change.inode) names.delete(change.name);
      names.set(change.to, change.inode);
      return;
  }
}
