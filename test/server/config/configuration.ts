/** Builds a configuration from flags, variables and a file, as `quorate serve` does. */
import { Command } from "commander";
import { vi } from "vitest";
import { parseJson } from "../../../src/lib/json-problem.ts";
import { addSettings, type Config, resolveConfig } from "../../../src/server/config/config.ts";
import { checkInsecurePorts } from "../../../src/server/insecure-ports.ts";

type Values = Readonly<Record<string, string>>;

export function configWith(
  flags: Values,
  env: Values = {},
  file: { path: string; text: string } | null = null,
): Config {
  const command = addSettings(new Command());
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  try {
    const parsed = file && { ...file, content: parseJson(file.text, file.path) };
    const config = resolveConfig(command.parse(args, { from: "user" }), parsed);
    checkInsecurePorts(config);
    return config;
  } finally {
    vi.unstubAllEnvs();
  }
}
