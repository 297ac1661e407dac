/** Warnings about backup settings that would fail only in a disaster. */
import { expect, test } from "vitest";
import { backupWarnings, isEphemeral } from "../../src/backup/targets/warnings.ts";

const mount = (source: string, point: string, type = "ext4") =>
  `30 20 0:25 ${source} ${point} rw - ${type} /dev/sda rw\n`;
const CONTAINER = mount("/", "/", "overlay") + mount("/volumes/a", "/my\\040backups");
const EMPTY_DIR = mount("/pods/1/volumes/kubernetes.io~empty-dir/tmp", "/tmp");

test.for([
  ["/backups", CONTAINER, false, true],
  ["/my backups2", CONTAINER, false, true],
  ["/my backups/kv", CONTAINER, true, false],
  ["/tmp/kv", CONTAINER + EMPTY_DIR, false, true],
  ["/backups", mount("/containers/vfs/1", "/"), true, true],
  ["/backups", mount("/@", "/", "btrfs"), false, false],
  ["/backups", mount("/", "/"), true, false],
])("a folder outlives its container only on a volume (%#)", ([path, mounts, hasFile, expected]) => {
  expect(isEphemeral(path, mounts, hasFile)).toBe(expected);
});

test("recipients that defeat their purpose are named", () => {
  const warningsOf = (...keys: string[]) => backupWarnings("s3://bucket", keys).join();
  expect(warningsOf("age1pq1abc", "age1abc")).toContain("post-quantum");
  expect(warningsOf("age1tag1abc")).toContain("cannot be restored");
  const sound = [["age1abc"], ["age1pq1abc", "age1tagpq1abc"], ["age1tag1abc", "age1abc"]];
  expect(sound.map((keys) => warningsOf(...keys))).toEqual(["", "", ""]);
});
