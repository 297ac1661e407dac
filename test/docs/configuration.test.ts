/** docs/CONFIGURATION.md: its sample file is valid, and it lists every setting in a group. */
import { expect, test } from "vitest";
import { groupOf } from "../../dev/docs/settings.ts";
import { settingsByFlag } from "../../src/server/config/settings.ts";
import { configWith } from "../server/config/configuration.ts";
import { blocksOf, sectionOf, textOf } from "./manual.ts";

const page = textOf("docs/CONFIGURATION.md");

test("a node accepts the sample file", () => {
  const [text] = blocksOf(page, "json");
  expect(configWith({}, {}, { path: "n1.json", text })).toMatchObject({
    name: "n1",
    peerUrl: "https://10.0.0.1:5001",
    quotaBytes: 2 * 1024 ** 3,
    backupTo: "/mnt/backups",
  });
});

test("the sample file requires client certificates, until it also has a root password", () => {
  const [sample, change] = blocksOf(page, "json").map((block) => JSON.parse(block));
  const configOf = (keys) => configWith({}, {}, { path: "n1.json", text: JSON.stringify(keys) });
  expect(configOf(sample)).toMatchObject({ clientCertAuth: true });
  expect(configOf({ ...sample, ...change })).toMatchObject({
    clientCertAuth: false,
    rootPassword: "the password of root",
  });
});

test("every setting is listed in its group", () => {
  for (const flag of settingsByFlag.keys()) {
    expect(sectionOf(page, groupOf(flag))).toContain(`\n|\`--${flag}\`|`);
  }
});

test("a setting without a group is an error", () => {
  expect(() => groupOf("colour")).toThrow("--colour must match exactly one group");
});
