/** Shares the SDK's credential provider between the operations of a target. */
import { S3Client, type S3ClientConfig, type S3ServiceException } from "@aws-sdk/client-s3";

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

/** Some servers report an unknown key only by these statuses, like a missing permission. */
const DENIALS: ReadonlySet<number | undefined> = new Set([401, 403]);

interface SharedProvider {
  readonly provider: Provider;
  readonly profiles: string;
  /** When the credentials that it has last returned expire. Infinite if they have no expiry. */
  expiresAt: number;
}

/**
 * The SDK's provider caches credentials, and renews temporary ones. It never fetches those without
 * an expiry again, so it is replaced when their files change, or when the server refuses them. It
 * is also replaced when they have expired, because it waits for minutes after a failed renewal.
 */
export class S3Credentials {
  #last: SharedProvider | null = null;

  /** For `profiles`, see `S3Connection`. Rejects if there are no credentials. */
  async providerFor(config: S3ClientConfig, profiles: string): Promise<Provider> {
    if (this.#last?.profiles !== profiles || this.#last.expiresAt <= Date.now()) {
      const provider = new S3Client({ ...config, ...PROVIDER_CONFIG }).config.credentials;
      this.#last = { provider, profiles, expiresAt: Number.POSITIVE_INFINITY };
    }
    const last = this.#last;
    const { expiration } = await last.provider();
    last.expiresAt = expiration?.getTime() ?? Number.POSITIVE_INFINITY;
    return last.provider;
  }

  /** Notices the requests of `client` that fail although the SDK has retried them. */
  watch(client: S3Client): void {
    client.middlewareStack.add(
      (next) => (args) =>
        next(args).catch((error: S3ServiceException) => {
          const isPermanent = this.#last?.expiresAt === Number.POSITIVE_INFINITY;
          const isDenied = DENIALS.has(error.$response?.statusCode);
          if (REFUSALS.has(error.name) || (isPermanent && isDenied)) this.#last = null;
          throw error;
        }),
      { step: "initialize" },
    );
  }
}
