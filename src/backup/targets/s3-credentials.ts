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

/** The errors by which a server refuses the credentials themselves. */
const REFUSALS: ReadonlySet<string> = new Set([
  "ExpiredToken",
  "InvalidAccessKeyId",
  "InvalidToken",
  "InvalidTokenId",
  "SignatureDoesNotMatch",
  "TokenRefreshRequired",
]);

/**
 * The SDK's provider caches credentials, and renews temporary ones. It never fetches those without
 * an expiry again, so it is replaced when their files change, or when the server refuses them.
 */
export class S3Credentials {
  #last: { readonly provider: Provider; readonly profiles: string } | null = null;

  /** For `profiles`, see `S3Connection`. */
  providerFor(config: S3ClientConfig, profiles: string): Provider {
    if (this.#last?.profiles !== profiles) {
      const provider = new S3Client({ ...config, ...PROVIDER_CONFIG }).config.credentials;
      this.#last = { provider, profiles };
    }
    return this.#last.provider;
  }

  /** Notices the requests of `client` that fail although the SDK has retried them. */
  watch(client: S3Client): void {
    client.middlewareStack.add(
      (next) => (args) =>
        next(args).catch((error: Error) => {
          if (REFUSALS.has(error.name)) this.#last = null;
          throw error;
        }),
      { step: "initialize" },
    );
  }
}
