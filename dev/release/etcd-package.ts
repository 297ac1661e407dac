/** The npm package `quorate-etcd`, which installs Quorate as the command `etcd`. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import about from "../../package.json" with { type: "json" };

/** Writes the package into `folder`, and returns `folder`. */
export function writeEtcdPackage(folder: string): string {
  const { name, version, license, type, engines } = about;
  const manifest = {
    name: `${name}-etcd`,
    version,
    description: "Runs Quorate in place of etcd, with etcd's configuration.",
    license,
    type,
    engines,
    bin: { etcd: "etcd.js" },
    dependencies: { [name]: version },
  };
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
  const script = `#!/usr/bin/env node\nimport "${name}/etcd";\n`;
  writeFileSync(join(folder, "etcd.js"), script, { mode: 0o755 });
  return folder;
}
