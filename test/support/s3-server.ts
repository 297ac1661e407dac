/** A real S3 server on loopback: SeaweedFS, which checks signatures and policies. */
import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  CreateBucketCommand,
  PutBucketPolicyCommand,
  PutObjectCommand,
  S3Client,
} from "@aws-sdk/client-s3";
import { freePorts } from "./ports.ts";
import { until } from "./until.ts";

/** The reason to skip S3 tests, or null if the server is installed. */
export const s3Missing =
  spawnSync("sh", ["-c", "command -v weed"]).status === 0 ? null : "SeaweedFS (weed) is missing";

export const BUCKET = "kept";

/** On AWS, s3:PutObject covers these calls. Bucket policies of SeaweedFS name them separately. */
const MULTIPART = ["s3:CreateMultipartUpload", "s3:UploadPart", "s3:CompleteMultipartUpload"];

/** The permissions that docs/BACKUPS.md requires. */
const POLICY = {
  Version: "2012-10-17",
  Statement: [
    {
      Effect: "Allow",
      Principal: "*",
      Action: ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject", ...MULTIPART],
      Resource: [`arn:aws:s3:::${BUCKET}`, `arn:aws:s3:::${BUCKET}/*`],
    },
  ],
};

const keysOf = (name: string) => [{ accessKey: name, secretKey: "secret" }];
const USERS = {
  identities: [
    { name: "admin", credentials: keysOf("admin"), actions: ["Admin"] },
    { name: "quorate", credentials: keysOf("quorate") },
  ],
};

/** The environment of the user who has that policy. */
export const S3_ENV = {
  AWS_ACCESS_KEY_ID: "quorate",
  AWS_SECRET_ACCESS_KEY: "secret",
  AWS_EC2_METADATA_DISABLED: "true",
};

export interface S3Server {
  readonly url: string;
  clientOf(user: "admin" | "quorate"): S3Client;
  stop(): Promise<void>;
}

/** Starts a server with the bucket BUCKET. */
export async function startS3(): Promise<S3Server> {
  const folder = mkdtempSync(join(tmpdir(), "quorate-s3-"));
  writeFileSync(join(folder, "users.json"), JSON.stringify(USERS));
  const names = ["s3", "master", "volume", "filer"].flatMap((part) => {
    return [`${part}.port`, `${part}.port.grpc`];
  });
  const ports = await freePorts(names.length);
  const flags = [
    ...names.map((name, at) => `-${name}=${ports[at]}`),
    "-s3",
    "-s3.config=users.json",
    "-s3.port.iceberg=0",
    "-dir=.",
    "-ip=127.0.0.1",
    "-s3.localSocket=s3.sock",
    "-filer.localSocket=filer.sock",
    "-master.telemetry=false",
    "-master.peers=none",
    "-master.volumeSizeLimitMB=64",
    "-volume.max=32",
  ];
  const env = { PATH: process.env["PATH"] };
  const server = spawn("weed", ["server", ...flags], { cwd: folder, env, stdio: "ignore" });
  const exited = new Promise((resolve) => server.once("close", resolve));
  const stop = async () => {
    server.kill("SIGKILL");
    await exited;
    rmSync(folder, { recursive: true, force: true });
  };
  const url = `http://127.0.0.1:${ports[0]}`;
  const clientOf = (accessKeyId: string) => {
    const credentials = { accessKeyId, secretAccessKey: "secret" };
    return new S3Client({ endpoint: url, region: "us-east-1", forcePathStyle: true, credentials });
  };
  const admin = clientOf("admin");
  const object = { Bucket: BUCKET, Key: "probe", Body: "x" };
  try {
    const create = () => admin.send(new CreateBucketCommand({ Bucket: BUCKET }));
    await until("the S3 server runs", () => create().catch(() => false));
    await admin.send(
      new PutBucketPolicyCommand({ Bucket: BUCKET, Policy: JSON.stringify(POLICY) }),
    );
    const probe = () => clientOf("quorate").send(new PutObjectCommand(object));
    await until("the S3 server accepts objects", () => probe().catch(() => false));
  } catch (error) {
    await stop();
    throw error;
  }
  return { url, clientOf, stop };
}
