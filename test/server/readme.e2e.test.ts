/** The README and the documents that it leads to: their commands print what they say. */
import { execFile } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, test, vi } from "vitest";
import about from "../../package.json" with { type: "json" };
import { must } from "../../src/lib/assert.ts";
import { settingsByFlag, variableOf } from "../../src/server/settings.ts";
import { until } from "../integration/until.ts";
import { MakeRun, ROOT, toolMissing } from "./make-run.ts";

// Whole clusters of processes, while other tests run beside.
vi.setConfig({ testTimeout: 240_000 });

const run = promisify(execFile);
const readme = textOf("README.md");
const operations = textOf("docs/OPERATIONS.md");
/** Read in this order, with the same cluster. */
const transcripts = [
  readme,
  textOf("docs/START.md"),
  sectionOf(operations, "Add and remove nodes"),
  sectionOf(textOf("docs/API.md"), "Examples"),
].join("\n");

/** A command, and what it prints. */
interface Step {
  readonly command: string;
  readonly output: string;
}

function textOf(path: string): string {
  return readFileSync(join(ROOT, path), "utf8");
}

function sectionOf(text: string, title: string): string {
  const [, section] = text.split(`\n## ${title}\n`);
  return must(section, `there is no section ${title}`).split("\n## ")[0] ?? "";
}

/** The blocks of a language, as texts. */
function blocks(language: string): string[] {
  const found = transcripts.matchAll(new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, "gms"));
  return [...found].map(([, text = ""]) => text.trim());
}

/** Of the transcripts: commands behind `$`, and under each what it prints. */
function transcript(block: string): Step[] {
  return block.split(/^\$ /m).flatMap((part) => {
    const [command = "", ...lines] = part.trim().split("\n");
    return command === "" ? [] : [{ command, output: lines.join("\n") }];
  });
}

/** A command as it is typed, but for the ports of this cluster and the directory of its data. */
function typed(command: string, { clientPort, variables }: MakeRun): string {
  const withPorts = command.replace(/\b400([1-4])\b/g, (_, at: string) => {
    return String(clientPort + Number(at) - 1);
  });
  return withPorts.replace(/^make /, `make --silent ${variables.join(" ")} `);
}

/** What it prints, also where it fails: that says why. */
async function sh(command: string, running: MakeRun): Promise<string> {
  const ended = run("bash", ["-ec", typed(command, running)], { cwd: ROOT });
  return (await ended.catch((error: { stdout: string }) => error)).stdout.trim();
}

/** Types what stands in a block. `leader` leads before it; in the README that is n1. */
async function follow(block: string, running: MakeRun, leader: string): Promise<void> {
  for (const { command, output } of transcript(block)) {
    const told = output.replace(/^n1(?= led| is starting again)/gm, leader);
    expect(await sh(command, running), command).toBe(typed(told, running));
  }
}

/** Types the commands of the client, which print JSON here. */
async function useCommands(block: string, running: MakeRun): Promise<void> {
  const stdout = await sh(block, running);
  const [set, found, ...nodes] = stdout.split("\n").map((line) => {
    return JSON.parse(line) as Record<string, unknown>;
  });
  expect(found).toMatchObject({ key: "color", value: "blue", version: set?.["version"] });
  expect(new Set(nodes.map((node) => node["name"]))).toEqual(new Set(["n1", "n2", "n3"]));
}

async function lead(name: string, { clientPort }: MakeRun): Promise<void> {
  await until(
    `${name} leads`,
    async () => {
      const url = `http://127.0.0.1:${clientPort}/v1/cluster/leader`;
      const body = JSON.stringify({ target: name });
      const headers = { "content-type": "application/json" };
      return (await fetch(url, { method: "POST", headers, body })).ok;
    },
    60_000,
  );
}

describe.skipIf(toolMissing !== null)(
  toolMissing ? `${toolMissing} is missing` : "commands",
  () => {
    test("do what the README says, in its order, whichever node leads", async () => {
      const running = await MakeRun.start();
      await running.ready();
      expect(blocks("console").flatMap(transcript).length).toBeGreaterThan(20);
      for (const block of blocks("(?:console|sh)")) {
        if (block.startsWith("quorate() {")) await useCommands(block, running);
        if (!block.startsWith("$ ")) continue;
        const isAboutLeaders = block.includes("make kill-leader");
        for (const leader of isAboutLeaders ? ["n3", "n1"] : [""]) {
          if (leader !== "") await lead(leader, running);
          await follow(block, running, leader);
        }
      }

      // docs/API.md shows how a lock guards a write, with a token that stands for any.
      const guarding = sectionOf(textOf("docs/API.md"), "Guarding a write by a lock");
      const [take = "", write = ""] = guarding.match(/^curl .*$/gm) ?? [];
      const { token } = JSON.parse(await sh(take, running)) as { token: number };
      const guarded = await sh(write.replace("812", String(token)), running);
      expect(JSON.parse(guarded)).toMatchObject({ succeeded: true });
    });
  },
);

test("the first screen of the README names the test command", () => {
  expect(readme.split("\n## ")[0]).toMatch(/^make test\b/m);
});

test("every make target and npm script that a document names exists", () => {
  const makefile = textOf("Makefile");
  const files = [...readdirSync(ROOT), ...readdirSync(join(ROOT, "docs")).map((n) => `docs/${n}`)];
  const all = files
    .filter((name) => name.endsWith(".md"))
    .map(textOf)
    .join("\n");
  const named = (pattern: RegExp) => {
    return new Set([...all.matchAll(pattern)].map(([, name = ""]) => name));
  };
  const targets = named(/(?:`|^|\$ )make ([a-z][a-z0-9-]*)/gm);
  expect(targets.size).toBeGreaterThan(10);
  for (const target of targets) expect(makefile).toMatch(new RegExp(`^${target}:`, "m"));
  const scripts = named(/npm run (?:--silent )?([a-z][a-z0-9:-]*)/g);
  expect(Object.keys(about.scripts)).toEqual(expect.arrayContaining([...scripts]));
});

test("every package at run time has its reason in docs/DEPENDENCIES.md, and no other", () => {
  const table = sectionOf(textOf("docs/DEPENDENCIES.md"), "At run time");
  const listed = [...table.matchAll(/^\| `([^`]+)` \|/gm)].map(([, name]) => name);
  expect(new Set(listed)).toEqual(new Set(Object.keys(about.dependencies)));
});

test("the table of settings is complete, and true", () => {
  const rows = [...operations.matchAll(/^\| `--([a-z-]+)` \| `(\w+)` \| (.*) \|$/gm)];
  const listed = rows.map(([, flag, variable, byDefault = ""]) => {
    return [flag, variable, byDefault.replaceAll("`", "")];
  });
  const real = [...settingsByFlag].map(([flag, { byDefault }]) => {
    return [flag, variableOf(flag), byDefault];
  });
  expect(listed).toEqual(real);
});
