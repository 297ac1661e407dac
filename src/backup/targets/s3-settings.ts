/** Reads `s3://bucket/prefix?endpoint=url`, and the variables that AWS's own tools use. */
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { unlessRefused } from "../../lib/system.nodejs.ts";
import { OperatorError } from "../../lib/operator-error.ts";

export interface S3Settings {
  readonly bucket: string;
  /** The prefix of the object keys. It is empty or ends with a slash. */
  readonly prefix: string;
  /** The server that the location names, or null. */
  readonly urlEndpoint: string | null;
  /** The server that the environment names, or null. */
  readonly variableEndpoint: string | null;
  /** `?endpoint=…` if the location has it, without any password. */
  readonly query: string;
  /** The region, or null to use the one in the AWS configuration files. */
  readonly region: string | null;
  readonly attemptsMax: number;
}

const ATTEMPTS_DEFAULT = 5;

/** Throws OperatorError. */
export function s3SettingsOf(text: string): S3Settings {
  const { env } = process;
  const url = URL.parse(text);
  if (url === null || url.hostname === "") throw new OperatorError(`${text} names no bucket`);
  const given = url.searchParams.get("endpoint");
  const urlEndpoint = given ? endpointOf(given, text) : null;
  const variable = env["AWS_ENDPOINT_URL_S3"] || env["AWS_ENDPOINT_URL"];
  const settings = {
    bucket: url.hostname,
    prefix: prefixOf(url),
    urlEndpoint,
    variableEndpoint: variable && !given ? endpointOf(variable, text) : null,
    query: urlEndpoint === null ? "" : `?endpoint=${urlEndpoint}`,
    region: env["AWS_REGION"] || env["AWS_DEFAULT_REGION"] || null,
    attemptsMax: Number(env["AWS_MAX_ATTEMPTS"]) || ATTEMPTS_DEFAULT,
  };
  // Disables the SDK's fallback to the EC2 metadata service, which would hide missing credentials.
  env["AWS_EC2_METADATA_DISABLED"] ||= "true";
  // The SDK knows only one of the two variables that AWS's command line reads.
  if (env["AWS_DEFAULT_PROFILE"]) env["AWS_PROFILE"] ||= env["AWS_DEFAULT_PROFILE"];
  if (!hasCredentials()) {
    throw new OperatorError(
      `${text} needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a credentials file, or ` +
        "AWS_EC2_METADATA_DISABLED=false for the role of an EC2 instance",
    );
  }
  return settings;
}

function prefixOf({ pathname, href }: URL): string {
  try {
    const prefix = decodeURIComponent(pathname).replace(/^\/|\/$/g, "");
    return prefix === "" ? "" : `${prefix}/`;
  } catch (cause) {
    throw new OperatorError(`${href} is not a valid URL: write % as %25`, { cause });
  }
}

/** Throws OperatorError. */
export function endpointOf(given: string, place: string): string {
  const url = URL.parse(given.includes("://") ? given : `https://${given}`);
  if (url === null || !/^https?:$/.test(url.protocol)) {
    throw new OperatorError(`the endpoint "${given}" of ${place} is not an HTTP or HTTPS URL`);
  }
  return url.origin + url.pathname;
}

/** Whether a credential source is configured. It is not queried, as it may be temporarily down. */
function hasCredentials(): boolean {
  const { env } = process;
  const home = unlessRefused(homedir) ?? "/";
  const files = [
    env["AWS_SHARED_CREDENTIALS_FILE"] || join(home, ".aws", "credentials"),
    env["AWS_CONFIG_FILE"] || join(home, ".aws", "config"),
  ];
  return [
    env["AWS_ACCESS_KEY_ID"] && env["AWS_SECRET_ACCESS_KEY"],
    env["AWS_WEB_IDENTITY_TOKEN_FILE"],
    env["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"],
    env["AWS_CONTAINER_CREDENTIALS_FULL_URI"],
    env["AWS_EC2_METADATA_DISABLED"] === "false",
    files.some(existsSync),
  ].some(Boolean);
}
