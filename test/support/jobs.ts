/** A job runner that stops with the test. */
import { onTestFinished } from "vitest";
import { Jobs } from "../../src/lib/jobs.nodejs.ts";

export function testJobs() {
  const jobs = new Jobs();
  onTestFinished(() => jobs.stop());
  return jobs;
}
