/** Planted bugs: the log on disk, and the disk itself. */
import type { Mutation } from "../mutation.ts";

const batch = "src/storage/batch.ts";
const headroom = "src/storage/headroom.ts";
const nodeDisk = "src/storage/node-disk.ts";
const nodeLock = "src/storage/node-lock.ts";
const openFiles = "src/storage/node-open-files.ts";
const open = "src/storage/open.ts";
const recovery = "src/storage/recovery.ts";
const wal = "src/storage/wal.ts";

export const storage: readonly Mutation[] = [
  {
    id: "W1-tear-is-left",
    breaks: "What an unfinished append left behind is not cut off.",
    edits: [
      {
        file: open,
        from: "steps.push((done) => disk.replaceEnd(",
        to: "if (log.tear === null) steps.push((done) => disk.replaceEnd(",
      },
    ],
  },
  {
    id: "W1-tear-stops-the-node",
    breaks: "An append that a power cut left unfinished keeps the node from starting.",
    edits: [
      { file: recovery, from: "if (!isLast) return problem(", to: "if (isLast) return problem(" },
    ],
  },
  {
    id: "W2-damage-is-a-tear",
    breaks: "A batch with a wrong checksum is taken for an unfinished append, and cut off.",
    edits: [
      {
        file: batch,
        from: 'return damaged(offset, "the batch\'s checksum is wrong");',
        to: 'return { kind: "torn" };',
      },
    ],
  },
  {
    id: "W2-foreign-sector-is-a-tear",
    breaks: "A sector of another batch is taken for one that was never written.",
    edits: [
      {
        file: batch,
        from: 'if (state === "foreign") return damaged(at,',
        to: "if (state === null) return damaged(at,",
      },
      {
        file: batch,
        from: 'if (state === "blank") complete = false;',
        to: 'if (state !== "written") complete = false;',
      },
    ],
  },
  {
    id: "W2-hole-is-a-tear",
    breaks: "A batch that misses a part is cut off, with all that follows it.",
    edits: [
      {
        file: batch,
        from: "if (file.length > end)\n",
        to: "if (file.length > end + file.length)\n",
      },
    ],
  },
  {
    id: "W2-checksum-not-checked",
    breaks: "What a batch contains is believed without its checksum.",
    edits: [
      {
        file: batch,
        from: "if (crc32c(content) !== header.contentChecksum) {",
        to: "if (crc32c(content) === -1) {",
      },
    ],
  },
  {
    id: "W3-fsync-is-tried-again",
    breaks: "A failed fsync is tried again, and the second one believed.",
    edits: [
      {
        file: nodeDisk,
        from: `fdatasync(fd, (error) => {
      if (this.#hasFailed(error, what)) return;`,
        to: `fdatasync(fd, (error) => {
      if (error !== null) return fdatasync(fd, () => then());`,
      },
    ],
  },
  {
    id: "W3-start-only-syncs",
    breaks: "A start syncs what it has read, which a failed fsync may have made impossible.",
    edits: [
      {
        file: open,
        from: "steps.push((done) => disk.replaceEnd(segmentName(end.sequence), end, done));",
        to: `const name = segmentName(end.sequence);
    const isCut = end.bytes.length === 0;
    steps.push((done) => {
      if (isCut) disk.replaceEnd(name, end, done);
      else disk.append(name, [], done);
    });`,
      },
    ],
  },
  {
    id: "W3-fsync-error-is-ignored",
    breaks: "A failed fsync is taken for a good one.",
    edits: [
      {
        file: nodeDisk,
        from: `      if (this.#hasFailed(error, what)) return;
      this.#options.onSync?.(performance.now() - start);`,
        to: "      void error;\n      this.#options.onSync?.(performance.now() - start);",
      },
    ],
  },
  {
    id: "W3-acknowledged-before-fsync",
    breaks: "The disk says that an append is durable when it is only written.",
    edits: [
      {
        file: nodeDisk,
        from: `        this.#sync(file.fd, what, () => {
          if (file.isEntryDurable) finish();`,
        to: `        void Promise.resolve(file.fd).then(() => {
          if (file.isEntryDurable) finish();`,
      },
    ],
  },
  {
    id: "W6-new-file-without-directory",
    breaks: "A new file is called durable before its name in the directory is.",
    edits: [
      {
        file: nodeDisk,
        from: `if (file.isEntryDurable) finish();
          else this.#syncDirectory(what, finish);`,
        to: "finish();",
      },
    ],
  },
  {
    id: "W6-rename-without-directory",
    breaks: "A file is called renamed for good before the directory is on disk.",
    edits: [
      {
        file: nodeDisk,
        from: `          this.#syncDirectory(what, () => {
            next();
            done();
          });
        });
      move();`,
        to: `          next();
          done();
        });
      move();`,
      },
    ],
  },
  {
    id: "W8-place-is-not-checked",
    breaks: "A batch is believed wherever it is found: no checksum covers its place.",
    edits: [
      {
        file: batch,
        from: `  putU64(bytes, 0, location.segment);
  putU64(bytes, 8, location.offset);
  putU32(bytes, 16, location.chain);
  return asTag`,
        to: "  putU32(bytes, 0, MAGIC);\n  void location;\n  return asTag",
      },
      {
        file: batch,
        from: "if (reader.u64() !== segment || reader.u64() !== offset) return null;",
        to: "reader.u64();\n  reader.u64();",
      },
      {
        file: batch,
        from: "if (reader.u32() !== chain) return null;",
        to: "reader.u32();",
      },
    ],
  },
  {
    id: "W8-chain-is-not-checked",
    breaks: "A batch does not say which one it follows, so one may be left out unnoticed.",
    edits: [
      {
        file: batch,
        from: "  putU32(bytes, 16, location.chain);\n  return asTag",
        to: "  return asTag",
      },
      {
        file: batch,
        from: "if (reader.u32() !== chain) return null;",
        to: "reader.u32();",
      },
    ],
  },
  {
    id: "W9-segment-without-hard-state",
    breaks: "A new segment does not repeat term and vote, which are lost with the older ones.",
    edits: [
      {
        file: wal,
        from: "? { ...content, hardState: this.hardState, position }",
        to: "? { ...content, hardState: content.hardState ?? NO_STATE, position }",
      },
      {
        file: wal,
        from: "const WRITE_OVERHEAD_BYTES = 128;",
        to: `const WRITE_OVERHEAD_BYTES = 128;
const NO_STATE = { term: 0 as HardState["term"], vote: null };`,
      },
    ],
  },
  {
    id: "W9-segment-used-again",
    breaks: "After a restart the log goes on in the segment that was the last before.",
    edits: [
      { file: recovery, from: "this.sequence = sequence + 1;", to: "this.sequence = sequence;" },
    ],
  },
  {
    id: "W9-gap-between-segments",
    breaks: "A segment that is missing between others is not noticed.",
    edits: [
      {
        file: recovery,
        from: "while (first > 0 && files[first - 1]?.sequence ===",
        to: "while (first > 0 && (files[first - 1]?.sequence ?? 0) <=",
      },
      {
        file: batch,
        from: "const chain = location.chain ?? viewOf(first).getUint32(CHAIN_AT);",
        to: "const chain = viewOf(first).getUint32(CHAIN_AT);",
      },
    ],
  },
  {
    id: "W10-older-vote-wins",
    breaks: "Of two votes in one batch the older is written.",
    edits: [
      {
        file: wal,
        from: "hardState = write.hardState ?? hardState;",
        to: "hardState = hardState ?? write.hardState;",
      },
    ],
  },
  {
    id: "W10-vote-not-recovered",
    breaks: "Recovery finds the term, but not the vote in it.",
    edits: [
      {
        file: recovery,
        from: "    this.hardState = hardState;\n",
        to: "    this.hardState = { ...hardState, vote: null };\n",
      },
    ],
  },
  {
    id: "W6-lost-file-is-durable",
    breaks: "What was written to a file that has no name any more is called durable.",
    edits: [
      {
        file: openFiles,
        from: "return elsewhere ?? checkSameInode(path, inode);",
        to: "void path;\n    void inode;\n    return elsewhere;",
      },
    ],
  },
  {
    id: "W6-wrong-directory-is-durable",
    breaks: "A file that was made in another directory, put in place of this one, is durable.",
    edits: [
      {
        file: openFiles,
        from: "isEntryDurable ? null : checkSameInode(this.#path, this.#directory);",
        to: "isEntryDurable ? null : null;",
      },
    ],
  },
  {
    id: "W11-removed-lock-is-none",
    breaks: "If the file of the lock is removed, a second process can use the directory.",
    edits: [
      {
        file: nodeLock,
        from: 'return status === 1 && stderr === "";',
        to: 'return status === -1 && stderr === "";',
      },
    ],
  },
  {
    id: "W11-lost-lock-goes-unnoticed",
    breaks: "A process whose lock is gone, alone or with its directory, goes on.",
    edits: [
      {
        file: nodeLock,
        from: "lost: () => checkSameInode(join(path, own), inode)",
        to: "lost: () => (inode.ino < 0 ? checkSameInode(path, inode) : null)",
      },
    ],
  },
  {
    id: "W14-others-are-told-too",
    breaks: "When an append is durable, writes are told so that are not part of it.",
    edits: [
      {
        file: wal,
        from: "for (const { done } of group) done();",
        to: `for (const { done } of group) done();
        for (const waiting of this.queue) {
          if (waiting.write === null) continue;
          waiting.done();
          Object.assign(waiting, { done: () => {} });
        }`,
      },
    ],
  },
  {
    id: "W14-two-appends-at-once",
    breaks: "An append begins while another is under way.",
    edits: [{ file: wal, from: "if (!this.busy) this.flush();", to: "this.flush();" }],
  },
  {
    id: "U3-ops-change-places",
    breaks: "An op means another command than it did when older logs were written.",
    edits: [
      {
        file: "src/kv/commands/command.ts",
        from: '  "grant",\n  "renew",\n  "revoke",\n  "expire",\n',
        to: '  "renew",\n  "grant",\n  "revoke",\n  "expire",\n',
      },
    ],
    tests: ["test/golden/golden.e2e.test.ts"],
  },
  {
    id: "U4-newer-is-damage",
    breaks: "A log that a newer version has written is taken for damaged, and set aside.",
    edits: [
      {
        file: open,
        from: "  if (log.isNewer) throw new StorageError(log.line);\n",
        to: "  void StorageError;\n",
      },
    ],
    tests: ["test/golden/newer.e2e.test.ts"],
  },
  {
    id: "W4-disk-is-never-low",
    breaks: "Nobody is told that a disk fills, so that it takes writes until there is no room.",
    edits: [
      { file: headroom, from: "this.low = free < needed", to: "this.low = free < 0 * needed" },
    ],
  },
  {
    id: "W4-two-snapshots-on-a-full-disk",
    breaks: "The older snapshot is kept where its room is needed.",
    edits: [{ file: headroom, from: "keep(isFilling ? 1 : 2)", to: "keep(2)" }],
  },
  {
    id: "W4-half-a-write-twice",
    breaks: "A write that has waited for room begins anew, behind what it had written before.",
    edits: [{ file: nodeDisk, from: "() => write(rest))", to: "() => write(left))" }],
  },
  {
    id: "W4-refused-before-it-was-asked",
    breaks: "A snapshot for which there is no room at all ends the node that begins with it.",
    edits: [
      {
        file: nodeDisk,
        from: "return void setImmediate(finish, false);",
        to: "return finish(false);",
      },
    ],
    tests: ["test/storage/node-disk.test.ts"],
  },
  {
    id: "W4-quota-ignores-the-disk",
    breaks: "Fast clients store more than the disk can hold twice, so that no snapshot fits.",
    edits: [
      {
        file: "src/config/sizing.ts",
        from: "Math.min(memoryAllowances().data, ofDisk)",
        to: "memoryAllowances().data",
      },
    ],
    tests: ["test/config/sizing.test.ts"],
  },
  {
    id: "W4-full-log-takes-no-delete",
    breaks: "A new leader with a full log refuses the deletes that make room for a snapshot.",
    edits: [{ file: "src/raft/leader.ts", from: "Math.min(SPARE_BYTES_MAX,", to: "Math.min(0," }],
  },
];
