/** Whether there is a Docker engine to test with. */
import { getContainerRuntimeClient } from "testcontainers";

/** The reason to skip the Docker tests, or null if an engine responds. */
export const engineMissing: string | null = await getContainerRuntimeClient().then(
  () => null,
  (error: unknown) => {
    const why = error instanceof Error ? error.message.split("\n")[0] : String(error);
    return `no Docker engine answers: ${why}`;
  },
);

if (engineMissing !== null) {
  // `make test-docker` must not pass without running anything.
  if (process.env["TEST_NEEDS_DOCKER"] === "true") throw new Error(engineMissing);
  // The default reporter does not print the titles of skipped tests.
  process.stderr.write(`Skipping container tests: ${engineMissing}\n`);
}
