/** Runs the checks of scripts and units that docs/ETCD.md asks for before a swap. */
import { spawnSync } from "node:child_process";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import {
  memberPathsOf,
  retireEtcdData,
} from "../../src/server/bootstrap/directory/member-directory.ts";
import { CliFixture } from "../cli/fixture.ts";
import { toLayout2 } from "../server/bootstrap/member-dirs.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { blocksOf, sectionOf, stepsOf, textOf } from "./manual.ts";

const GUIDE = textOf("docs/ETCD.md");
const DROP_IN = textOf("deploy/systemd/etcd-override.conf");

function folderWith(files: Record<string, string>): string {
  const folder = temporaryFolder();
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  return folder;
}

function sh(cwd: string, script: string) {
  return spawnSync("sh", ["-c", script], { cwd, encoding: "utf8" });
}

describe("the check of scripts", () => {
  const [search, searchNamespace, hasData] = blocksOf(sectionOf(GUIDE, "Check the scripts"), "sh");
  const searchHere = search.replaceAll(" /", " ./");

  /** Whether a script's test finds data in an empty directory, under etcd, and after a swap. */
  function resultsOf(line: string): boolean[] {
    const passes = (folder: string) => sh(folder, `DATA_DIR=. MEMBER=member; ${line}`).status === 0;
    const folder = folderWith({ "member/snap/db": "data", "member/wal/0-0.wal": "log" });
    const before = passes(folder);
    retireEtcdData(memberPathsOf(folder));
    return [passes(temporaryFolder()), before, passes(folder)];
  }

  test.for([
    "[ -f $DATA_DIR/member/snap/db ]",
    "[ -f $MEMBER/snap/db ]",
    "ls $MEMBER/*/*.wal",
    "cd $DATA_DIR/member && ls wal/*",
  ])("finds %s, which takes a swapped member for empty", (line) => {
    expect(resultsOf(line)).toEqual([false, true, false]);
    const machine = folderWith({
      "srv/start-etcd": line,
      "usr/local/bin/profile": "PATH=/snap/bin",
      "etc/cron.daily/etcd":
        "[ -d /var/lib/etcd/member ] && etcdctl snapshot save /srv/snapshot.db",
    });
    symlinkSync(join(machine, "srv/start-etcd"), join(machine, "usr/local/bin/start-etcd"));
    expect(sh(machine, searchHere).stdout).toBe("./usr/local/bin/start-etcd\n");
    const cluster = folderWith({ objects: `data:\n  init.sh: |\n    ${line}\n` });
    const script = ["kubectl() { cat objects; }", searchHere, searchNamespace].join("\n");
    expect(sh(cluster, script).stdout.trim()).toBe(line);
  });

  test.for([
    "cp -r $DATA_DIR/member/snap/db copy",
    "cp -a $MEMBER/snap copy",
    "tar -cf copy $MEMBER/snap/db",
  ])("finds %s, which succeeds after a swap, but saves no data", (line) => {
    const folder = folderWith({ "member/snap/db": "the-keys", "member/wal/0-0.wal": "log" });
    const savesData = () => {
      expect(sh(folder, `DATA_DIR=. MEMBER=member; rm -rf copy; ${line}`).status).toBe(0);
      return sh(folder, "grep -rq the-keys copy").status === 0;
    };
    expect(savesData()).toBe(true);
    retireEtcdData(memberPathsOf(folder));
    expect(savesData()).toBe(false);
    const machine = folderWith({ "etc/cron.daily/backup": line });
    expect(sh(machine, searchHere).stdout).toBe("./etc/cron.daily/backup\n");
  });

  test.for([
    '[ -d "$DATA_DIR/member"/snap ]',
    "[ -d $DATA_DIR/member/wal ]",
    "[ -e $MEMBER/snap/db ]",
  ])("need not find %s, which sees the data of a swapped member", (line) => {
    expect(resultsOf(line)).toEqual([false, true, true]);
  });

  test("offers a test that finds the data of both programs", () => {
    expect(resultsOf(hasData)).toEqual([false, true, true]);
  });

  test("that test finds a restored member before its first start", async () => {
    const cli = await CliFixture.start({ size: 1 });
    onTestFinished(() => cli.end());
    const [backup, folder] = [join(temporaryFolder(), "backup"), temporaryFolder()];
    await cli.call(["backup", backup]);
    const restored = await cli.run(["restore", backup, "--name", "n1", "--data-dir", folder]);
    expect(restored.code, restored.stderr).toBe(0);
    expect(sh(folder, `DATA_DIR=.; ${hasData}`).status).toBe(0);
  });
});

test.for(["docs/ETCD.md", "deploy/debian/etcd/prerm", "deploy/ansible/swap-to-quorate.yml"])(
  "%s recognizes a swapped member by a test that holds in layouts 2 and 3",
  (file) => {
    expect(textOf(file)).toMatch(/test -f .*member\/snap\/db/);
    const folder = folderWith({ "member/snap/db": "data", "member/wal/0-0.wal": "log" });
    const isIntact = () => sh(folder, "test -f member/snap/db").status === 0;
    expect(isIntact()).toBe(true);
    retireEtcdData(memberPathsOf(folder));
    expect(isIntact()).toBe(false);
    toLayout2(folder);
    expect(isIntact()).toBe(false);
  },
);

test("the guide shows the drop-in of the package", () => {
  expect(blocksOf(GUIDE, "ini")).toEqual([DROP_IN.replace(/^#.*\n/gm, "").trim()]);
});

const hasSystemd = spawnSync("systemd-analyze", ["--version"]).status === 0;

describe.skipIf(!hasSystemd)("the check of the unit", () => {
  const [{ command, output }] = stepsOf(blocksOf(sectionOf(GUIDE, "Check the unit"), "console")[0]);
  const hardening = "[Service]\nMemoryDenyWriteExecute=yes\n";

  /** `systemctl show` needs a running systemd, so this has systemd load the unit offline. */
  function shownWith(dropIns: Record<string, string>): string {
    const folder = folderWith({
      "etcd.service": `${hardening}Type=notify\nExecStart=/bin/true\n`,
      ...dropIns,
    });
    const { stdout } = sh(folder, "SYSTEMD_LOG_LEVEL=debug systemd-analyze verify ./etcd.service");
    const names = [...command.matchAll(/-p (\w+)/g)].map(([, name]) => name);
    return names.map((name) => `${name}=${stdout.match(`${name}: (.*)`)?.[1]}`).join("\n");
  }

  test("fails for a hardened unit, and passes with the drop-in", () => {
    expect(shownWith({})).toBe("NotifyAccess=main\nMemoryDenyWriteExecute=yes");
    expect(shownWith({ "etcd.service.d/quorate.conf": DROP_IN })).toBe(output);
  });

  test("finds a later drop-in that hardens the unit again", () => {
    const shown = shownWith({
      "etcd.service.d/quorate.conf": DROP_IN,
      "etcd.service.d/security.conf": hardening,
    });
    expect(shown).toContain("MemoryDenyWriteExecute=yes");
  });
});
