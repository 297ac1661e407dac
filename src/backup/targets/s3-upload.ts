/** Uploads a stream of unknown length to S3, one part at a time. */
import { hash } from "node:crypto";
import { addAbortSignal, type Readable } from "node:stream";
import { AbortMultipartUploadCommand, type S3Client } from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";

/** Each part is buffered in memory and hashed synchronously. S3 allows 10,000 parts. */
const PART_BYTES = 8 * 1024 * 1024;

interface Params {
  readonly Bucket: string;
  readonly Key: string;
  readonly Body: Readable;
}

/** Uploads `params.Body`. This modifies `client`, so it must not be used for anything else. */
export async function upload(client: S3Client, params: Params, signal: AbortSignal): Promise<void> {
  const source = addAbortSignal(signal, params.Body);
  adapt(client, signal);
  try {
    await new Upload({ client, params, partSize: PART_BYTES, queueSize: 1 }).done();
  } catch (error) {
    source.destroy();
    throw signal.aborted ? signal.reason : error;
  }
}

/** Adds two features that `Upload` lacks: Content-MD5, and cancellation of in-flight requests. */
function adapt(client: S3Client, abortSignal: AbortSignal): void {
  const send = client.send.bind(client);
  client.send = async (command: Parameters<typeof send>[0]) => {
    // The bucket policy may forbid the abort. Ignore its error, and report the original one.
    if (command instanceof AbortMultipartUploadCommand) return void send(command).catch(() => {});
    const { input } = command;
    if ("Body" in input && input.Body instanceof Uint8Array) {
      Object.assign(input, { ContentMD5: hash("md5", input.Body, "base64") });
    }
    return send(command, { abortSignal });
  };
}
