/** Shares the SDK's credential provider between the operations of a target. */
import { S3Client, type S3ClientConfig } from "@aws-sdk/client-s3";

type Provider = S3Client["config"]["credentials"];

const ignore = (): void => {};

const PROVIDER_CONFIG = {
  // With an empty profile, keys in the environment precede AWS_PROFILE, as in AWS's command line.
  profile: "",
  // The SDK would otherwise print a failed renewal as plain text, in the middle of a JSON log.
  logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
  ignoreCache: true,
};

export class S3Credentials {
  #last: { readonly provider: Provider; readonly expiresAt: number } | null = null;

  /**
   * A provider renews temporary credentials, and keeps them if their source is down. Credentials
   * without an expiry get a new provider each time, because their file may be replaced.
   */
  async current(config: S3ClientConfig): ReturnType<Provider> {
    const provider =
      this.#last !== null && this.#last.expiresAt > Date.now()
        ? this.#last.provider
        : new S3Client({ ...config, ...PROVIDER_CONFIG }).config.credentials;
    const credentials = await provider();
    this.#last = { provider, expiresAt: credentials.expiration?.getTime() ?? 0 };
    return credentials;
  }
}
