/** `node test/etcd/api/record.ts URL` records an empty etcd cluster's responses to the steps. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { runSteps } from "./run-steps.ts";

const responses = await runSteps(process.argv[2] ?? "http://127.0.0.1:2379");
const text = `${JSON.stringify(responses, null, 2)}\n`;
writeFileSync(join(import.meta.dirname, "recorded.json"), text);
