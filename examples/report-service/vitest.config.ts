/** Starts and elections can take longer than the default timeouts of Vitest allow. */
import { defineConfig } from "vitest/config";

export default defineConfig({
  test: { testTimeout: 120_000, expect: { poll: { timeout: 60_000 } } },
});
