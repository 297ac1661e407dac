/** A job runner that stops with the test. */
import { onTestFinished } from "vitest";
import { Jobs } from "../../src/lib/jobs.nodejs.ts";
import { nodeClock } from "../../src/lib/clock.nodejs.ts";

export function testJobs(clock = nodeClock) {
  const jobs = new Jobs(clock);
  onTestFinished(() => jobs.stop());
  return jobs;
}
