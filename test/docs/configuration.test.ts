/** docs/CONFIGURATION.md: its sample file is valid, and it lists every setting under its topic. */
import { expect, test } from "vitest";
import { flagOf, settingKeys, topics } from "../../src/server/config/settings.ts";
import { configWith } from "../server/config/configuration.ts";
import { blocksOf, sectionOf, textOf } from "./manual.ts";

const page = textOf("docs/CONFIGURATION.md");

test("a node accepts the sample file", () => {
  const [text] = blocksOf(page, "json");
  expect(configWith({}, {}, { path: "n1.json", text })).toMatchObject({
    name: "n1",
    peerUrl: "https://10.0.0.1:5001",
    clientCertAuth: true,
    quotaBytes: 2 * 1024 ** 3,
    backupTo: "/mnt/backups",
  });
});

test("every setting is listed under its topic", () => {
  for (const [title, topic] of Object.entries(topics)) {
    for (const key of Object.keys(topic)) {
      expect(sectionOf(page, title)).toContain(`\n|\`--${flagOf(key)}\`|`);
    }
  }
});

test("no setting is defined in two topics", () => {
  expect(Object.values(topics).flatMap(Object.keys)).toEqual(settingKeys);
});
