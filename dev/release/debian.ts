/** Builds the Debian and Ubuntu packages with `dpkg-deb`, without root privileges. */
import { execFileSync } from "node:child_process";
import { chmodSync, copyFileSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import about from "../../package.json" with { type: "json" };
import { settingsByFlag, variableOf } from "../../src/server/config/settings.ts";
import type { Architecture } from "./executable.ts";

const { version } = about;
const ROOT = join(import.meta.dirname, "..", "..");
const MAINTAINER = "Quorate maintainers <maintainers@quorate.invalid>";
const DEBIAN_NAMES = { x64: "amd64", arm64: "arm64" } as const;
/** The shared libraries that Node.js needs. */
const LIBRARIES = "libatomic1, libc6 (>= 2.28), libgcc-s1, libstdc++6 (>= 5.2)";
const SCRIPTS = ["postinst", "prerm", "postrm"] as const;

export interface DebianOptions {
  readonly executable: string;
  readonly arch: Architecture;
  /** The texts of all licenses. */
  readonly licenses: string;
  /** A Unix timestamp in seconds, which makes the build reproducible. */
  readonly time: number;
}

/** Writes the package into `folder`. Returns its path. */
export function buildDebian(
  folder: string,
  { executable, arch, licenses, time }: DebianOptions,
): string {
  const file = join(folder, `quorate_${version}_${DEBIAN_NAMES[arch]}.deb`);
  const { place, pack } = packageTree(file, time);
  for (const [path, content] of textsOf(time)) writeFileSync(place(path), content);
  // The configuration file may contain a token.
  chmodSync(place("etc/quorate/quorate.conf"), 0o640);
  copyFileSync(executable, place("usr/bin/quorate"));
  copyFileSync(
    join(ROOT, "deploy/systemd/quorate.service"),
    place("usr/lib/systemd/system/quorate.service"),
  );
  writeFileSync(place("usr/share/doc/quorate/LICENSES.gz"), gzipSync(licenses, { level: 9 }));
  writeFileSync(place("DEBIAN/control"), control(arch));
  writeFileSync(place("DEBIAN/conffiles"), "/etc/quorate/quorate.conf\n");
  for (const name of SCRIPTS) {
    copyFileSync(join(ROOT, "deploy/debian", name), place(`DEBIAN/${name}`));
  }
  return pack();
}

/**
 * Writes the package `quorate-etcd` into `folder`, and returns its path. It makes /usr/bin/etcd a
 * link to Quorate. An installed etcd is kept beside it, and returns when the package is removed.
 */
export function buildEtcdDebian(folder: string, time: number): string {
  const { place, pack } = packageTree(join(folder, `quorate-etcd_${version}_all.deb`), time);
  symlinkSync("quorate", place("usr/bin/etcd"));
  copyFileSync(
    join(ROOT, "deploy/systemd/etcd-override.conf"),
    place("usr/lib/systemd/system/etcd.service.d/quorate.conf"),
  );
  writeFileSync(place("usr/share/doc/quorate-etcd/copyright"), COPYRIGHT);
  writeFileSync(place("usr/share/doc/quorate-etcd/changelog.gz"), changelog(time));
  writeFileSync(place("DEBIAN/control"), ETCD_CONTROL);
  for (const name of ["preinst", "postinst", "prerm", "postrm"]) {
    copyFileSync(join(ROOT, "deploy/debian/etcd", name), place(`DEBIAN/${name}`));
  }
  return pack();
}

const ETCD_CONTROL = `Package: quorate-etcd
Version: ${version}
Architecture: all
Maintainer: ${MAINTAINER}
Depends: quorate (>= ${version})
Section: database
Priority: optional
Description: run Quorate in place of etcd
 This package makes /usr/bin/etcd start Quorate with etcd's configuration. An
 installed etcd is kept as /usr/bin/etcd.distrib until this package is removed.
`;

/** `place` returns where to write a file of the package, and `pack` builds it. */
function packageTree(file: string, time: number) {
  process.umask(0o022); // The packaged files keep the resulting permissions.
  const tree = `${file}.tree`;
  return {
    place(this: void, path: string): string {
      mkdirSync(dirname(join(tree, path)), { recursive: true });
      return join(tree, path);
    },
    pack(this: void): string {
      const env = { ...process.env, SOURCE_DATE_EPOCH: String(time) };
      const build = ["--root-owner-group", "-Zzstd", "--build", tree, file];
      execFileSync("dpkg-deb", build, { env, stdio: "pipe" });
      rmSync(tree, { recursive: true });
      return file;
    },
  };
}

function control(arch: Architecture): string {
  return `Package: quorate
Version: ${version}
Architecture: ${DEBIAN_NAMES[arch]}
Maintainer: ${MAINTAINER}
Depends: adduser, ${LIBRARIES}
Section: database
Priority: optional
Description: linearizable, replicated key-value server
 Three or five nodes hold the same keys, and serve as long as a majority of
 them can reach each other. Clients use HTTP, or the API of etcd.
`;
}

/** The generated files of the package, by path. */
function textsOf(time: number): readonly (readonly [string, string | Buffer])[] {
  const print = (...args: readonly string[]) => {
    return execFileSync(process.execPath, [join(ROOT, "src", "main.ts"), ...args]);
  };
  return [
    ["etc/quorate/quorate.conf", configuration()],
    ["usr/share/man/man1/quorate.1.gz", gzipSync(print("man"), { level: 9 })],
    [`usr/share/bash-completion/completions/quorate`, print("completion", "bash")],
    [`usr/share/zsh/vendor-completions/_quorate`, print("completion", "zsh")],
    [`usr/share/fish/vendor_completions.d/quorate.fish`, print("completion", "fish")],
    ["usr/share/doc/quorate/changelog.gz", changelog(time)],
    ["usr/share/doc/quorate/copyright", COPYRIGHT],
  ];
}

function changelog(time: number): Buffer {
  const date = new Date(time * 1_000).toUTCString().replace("GMT", "+0000");
  const changes = `quorate (${version}) stable; urgency=medium

  * CHANGELOG.md in the source says what has changed.

 -- ${MAINTAINER}  ${date}
`;
  return gzipSync(changes, { level: 9 });
}

const COPYRIGHT = `Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/

Files: *
Copyright: the authors of Quorate, and of the packages in it
License: Apache-2.0
 On Debian systems, the full text is in /usr/share/common-licenses/Apache-2.0.
 The program contains Node.js and packages of npm: LICENSES.gz has their licenses.
`;

/** A template with all settings except the data directory, which the systemd unit sets. */
function configuration(): string {
  const settings = [...settingsByFlag].filter(([flag]) => flag !== "data-dir");
  const lines = settings.map(([flag, { help, value, byDefault }]) => {
    return `\n# ${help} (default: ${byDefault})\n#${variableOf(flag)}=<${value}>\n`;
  });
  return `# Settings of this node. After a change: systemctl restart quorate\n${lines.join("")}`;
}
