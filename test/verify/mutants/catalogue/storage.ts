/** Planted bugs: the log on disk, and the disk itself. */
import type { Mutation } from "../mutation.ts";

const batch = "src/core/storage/batch.ts";
const headroom = "src/core/storage/headroom.ts";
const nodeDisk = "src/core/storage/disk.nodejs.ts";
const nodeLock = "src/core/storage/lock.nodejs.ts";
const openFiles = "src/core/storage/open-files.nodejs.ts";
const open = "src/core/storage/open.ts";
const recovery = "src/core/storage/recovery.ts";
const wal = "src/core/storage/wal.ts";

export const storage: readonly Mutation[] = [
  {
    id: "W1-tear-is-left",
    breaks: "A torn append is not truncated.",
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
    breaks: "A torn append after a power cut keeps the node from starting.",
    edits: [
      { file: recovery, from: "if (!isLast) return problem(", to: "if (isLast) return problem(" },
    ],
  },
  {
    id: "W2-damage-is-a-tear",
    breaks: "A batch with a wrong checksum is mistaken for a torn append, and truncated.",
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
    breaks: "A sector of another batch is mistaken for an unwritten one.",
    edits: [
      {
        file: batch,
        from: "else if (!isFillerAt(file, location, at)) {",
        to: "else if (at < 0) {",
      },
    ],
  },
  {
    id: "W2-hole-is-a-tear",
    breaks: "A batch with a missing sector is truncated, along with all later batches.",
    edits: [
      {
        file: batch,
        from: "const rest = file.subarray(end);",
        to: "const rest = file.subarray(end, end);",
      },
    ],
  },
  {
    id: "W2-checksum-not-checked",
    breaks: "The content checksum of a batch is not verified.",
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
    breaks: "A failed fsync is retried, and the retry's success is trusted.",
    edits: [
      {
        file: nodeDisk,
        from: `const ms = stop();
      if (this.#hasFailed(error, what)) return;`,
        to: `const ms = stop();
      if (error !== null) return fdatasync(fd, () => then());`,
      },
    ],
  },
  {
    id: "W3-start-only-syncs",
    breaks: "Startup only syncs the log's tail, which has no effect after a failed fsync.",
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
    breaks: "A failed fsync is treated as successful.",
    edits: [
      {
        file: nodeDisk,
        from: `      if (this.#hasFailed(error, what)) return;
      this.#options.onSync?.(ms);`,
        to: "      void error;\n      this.#options.onSync?.(ms);",
      },
    ],
  },
  {
    id: "W3-acknowledged-before-fsync",
    breaks: "An append is reported as durable before its fsync.",
    edits: [
      {
        file: nodeDisk,
        from: "this.#sync(file.fd, what, synced);",
        to: "void Promise.resolve(file.fd).then(synced);",
      },
    ],
  },
  {
    id: "W6-new-file-without-directory",
    breaks: "A new file is reported as durable before its directory is synced.",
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
    breaks: "A rename is reported as durable before the directory is synced.",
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
    breaks: "No checksum covers a batch's location, so a misplaced batch is accepted.",
    edits: [
      {
        file: batch,
        from: `  putU64(bytes, 0, location.segment);
  putU64(bytes, 8, location.offset);
  putU32(bytes, 16, location.chain);
  return checksumToTag`,
        to: "  putU32(bytes, 0, MAGIC);\n  void location;\n  return checksumToTag",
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
    breaks: "Batches are not chained, so a missing one goes unnoticed.",
    edits: [
      {
        file: batch,
        from: "  putU32(bytes, 16, location.chain);\n  return checksumToTag",
        to: "  return checksumToTag",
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
    breaks:
      "A new segment omits the term and vote, which are lost when older segments are removed.",
    edits: [
      {
        file: wal,
        from: "? { ...content, hardState: this.hardState, position, allowsFiller }",
        to: "? { ...content, hardState: content.hardState ?? NO_STATE, position, allowsFiller }",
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
    breaks: "After a restart, the log continues in the previous segment.",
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
        from: "location.chain ?? viewOf(file).getUint32(offset + TAG_BYTES + CHAIN_AT);",
        to: "viewOf(file).getUint32(offset + TAG_BYTES + CHAIN_AT);",
      },
    ],
  },
  {
    id: "W10-older-vote-wins",
    breaks: "Of two votes in one batch, the older one is written.",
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
    breaks: "Recovery restores the term, but not the vote.",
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
    breaks: "A write to a deleted file is reported as durable.",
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
    breaks: "A file created after the data directory was replaced is reported as durable.",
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
    breaks: "If the lock file is removed, a second process can use the directory.",
    edits: [
      {
        file: nodeLock,
        from: 'return status === 1 && stderr === ""',
        to: 'return status === -1 && stderr === ""',
      },
    ],
  },
  {
    id: "W11-lost-lock-goes-unnoticed",
    breaks: "A process keeps running after its lock or its directory is gone.",
    edits: [
      {
        file: nodeLock,
        from: "entry === null ? null : checkSameInode(own, inode)",
        to: "inode.ino < 0 ? checkSameInode(path, inode) : null",
      },
    ],
  },
  {
    id: "W14-others-are-told-too",
    breaks: "A durable append also completes writes that are not part of it.",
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
    breaks: "An append begins while another is in flight.",
    edits: [{ file: wal, from: "if (!this.busy) this.flush();", to: "this.flush();" }],
  },
  {
    id: "W15-zeros-count-as-filler",
    breaks: "Zeros from the middle of a batch to the end of the file count as a torn append.",
    edits: [
      {
        file: batch,
        from: "hasZeros ? rest.length > 0 :",
        to: "hasZeros ? rest.some((byte) => byte > 0) :",
      },
    ],
    tests: ["test/core/storage/filler.test.ts"],
  },
  {
    id: "W15-batches-after-filler",
    breaks: "The log ends at the first sector of filler, although batches follow.",
    edits: [
      {
        file: batch,
        from: "isFiller(file.subarray(offset), segment, offset)",
        to: "isFillerAt(file, expected, offset)",
      },
    ],
    tests: ["test/core/storage/filler.test.ts"],
  },
  {
    id: "W15-filler-fits-anywhere",
    breaks: "Filler that the disk misplaces over the last batch makes it look unfinished.",
    edits: [
      {
        file: "src/core/storage/filler.ts",
        from: "putU64(sector, 12, offset);",
        to: "void offset;",
      },
    ],
    tests: ["test/core/storage/filler.test.ts"],
  },
  {
    id: "W15-filler-in-old-format",
    breaks: "Filler is written while a downgrade is still possible.",
    edits: [
      { file: wal, from: "allowsFiller && this.batchesUntilFiller", to: "this.batchesUntilFiller" },
    ],
    tests: ["test/core/storage/filler.test.ts"],
  },
  {
    id: "W15-incomplete-filler-stays",
    breaks: "Filler that did not fit on the disk is not removed.",
    edits: [
      {
        file: wal,
        from: "this.disk.replaceEnd(name, { offset, bytes: new Uint8Array() }, done);",
        to: "done();",
      },
    ],
    tests: ["test/core/storage/filler.test.ts"],
  },
  {
    id: "W15-batch-before-filler-not-rewritten",
    breaks: "A start trusts the last batch before filler, although its sync may have failed.",
    edits: [
      {
        file: recovery,
        from: 'if (read.kind === "filler") break;',
        to: 'if (read.kind === "filler") { lastOffset = offset; break; }',
      },
    ],
    tests: ["test/core/storage/filler.test.ts"],
  },
  {
    id: "W3-log-without-dsync",
    breaks: "The log is opened without O_DSYNC, and its writes count as durable.",
    edits: [
      { file: openFiles, from: "open(path, FLAGS[mode],", to: "open(path, FLAGS[mode] & ~DSYNC," },
    ],
    tests: ["test/core/storage/system-calls.e2e.test.ts"],
  },
  {
    id: "U3-ops-change-places",
    breaks: "The op codes of commands differ from those in existing logs.",
    edits: [
      {
        file: "src/core/kv/commands/command.ts",
        from: '  "grant",\n  "renew",\n  "revoke",\n  "expire",\n',
        to: '  "renew",\n  "grant",\n  "revoke",\n  "expire",\n',
      },
    ],
    tests: ["test/golden/golden.e2e.test.ts"],
  },
  {
    id: "U4-newer-is-damage",
    breaks: "A log from a newer version is treated as damaged, and set aside.",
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
    breaks: "Low disk space is never reported, so writes are accepted until the disk is full.",
    edits: [
      { file: headroom, from: "this.low = free < needed", to: "this.low = free < 0 * needed" },
    ],
  },
  {
    id: "W4-two-snapshots-on-a-full-disk",
    breaks: "The older snapshot is kept although its space is needed.",
    edits: [{ file: headroom, from: "keep(isFilling ? 1 : 2)", to: "keep(2)" }],
  },
  {
    id: "W4-half-a-write-twice",
    breaks: "A write that waited for space restarts from the beginning, and duplicates its data.",
    edits: [{ file: nodeDisk, from: "{ ...write, chunks: rest }", to: "{ ...write, rest }" }],
  },
  {
    id: "W4-refused-before-it-was-asked",
    breaks: "A snapshot that finds no space at all crashes the node.",
    edits: [
      {
        file: nodeDisk,
        from: "return void setImmediate(finish, false);",
        to: "return finish(false);",
      },
    ],
    tests: ["test/core/storage/disk.nodejs.slow.test.ts"],
  },
  {
    id: "W4-quota-ignores-the-disk",
    breaks: "The quota ignores the disk size, so the data grows until no snapshot fits.",
    edits: [
      {
        file: "src/server/config/sizing.ts",
        from: "Math.min(defaultQuotaBytes(), ofDisk)",
        to: "defaultQuotaBytes()",
      },
    ],
    tests: ["test/server/config/sizing.test.ts"],
  },
  {
    id: "W4-history-ignores-a-grown-disk",
    breaks: "The limits of the history stay those of the disk at the start.",
    edits: [
      {
        file: "src/server/assemble.ts",
        from: "serviceSettings(config, () => headroom.largestTotal)",
        to: "serviceSettings(config, Number.bind(null, headroom.largestTotal))",
      },
    ],
    tests: ["test/server/disk-growth.test.ts"],
  },
  {
    id: "W4-full-log-takes-no-delete",
    breaks: "A new leader with a full log refuses the deletes that make room for a snapshot.",
    edits: [
      { file: "src/core/raft/proposals.ts", from: "Math.min(SPARE_BYTES_MAX,", to: "Math.min(0," },
    ],
  },
];
