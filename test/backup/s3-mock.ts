/** A mock of S3 on loopback, and an environment without the machine's AWS settings. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { onTestFinished, vi } from "vitest";
import { openS3 } from "../../src/backup/targets/s3-target.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

export const EMPTY_LIST = "<ListBucketResult></ListBucketResult>";

/** Sets fake keys for one test. Returns the path of its credentials file, which does not exist. */
export function stubAwsEnvironment(): string {
  for (const name of Object.keys(process.env).filter((each) => each.startsWith("AWS_"))) {
    vi.stubEnv(name, undefined);
  }
  const credentialsFile = join(temporaryFolder(), "credentials");
  vi.stubEnv("AWS_SHARED_CREDENTIALS_FILE", credentialsFile);
  vi.stubEnv("AWS_CONFIG_FILE", `${credentialsFile}.config`);
  vi.stubEnv("AWS_EC2_METADATA_DISABLED", "true");
  vi.stubEnv("AWS_ACCESS_KEY_ID", "id");
  vi.stubEnv("AWS_SECRET_ACCESS_KEY", "secret");
  onTestFinished(() => void vi.unstubAllEnvs());
  return credentialsFile;
}

export type Respond = (request: IncomingMessage, response: ServerResponse) => unknown;

/** Starts a server. `seen` has its requests, such as `PUT /bucket/key?partNumber=1`. */
export async function serve(respond: Respond, silenceMs?: number) {
  const seen: string[] = [];
  const server = createServer((request, response) => {
    seen.push(`${request.method} ${request.url?.replace(/[?&]x-id=\w+/, "")}`);
    request.resume().on("end", () => respond(request, response));
  }).listen(0, "127.0.0.1");
  onTestFinished(() => {
    server.closeAllConnections();
    server.close();
  });
  await once(server, "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { seen, url, target: openS3(`s3://bucket/of?endpoint=${url}`, silenceMs) };
}
