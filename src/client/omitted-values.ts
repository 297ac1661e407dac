/**
 * The response to a retried write can lack the values that the write has read. Such a call fails,
 * because a program would take a missing value for a missing key.
 */
import { QuorateError } from "./error.ts";

/** The fields of a write's response that say what was applied. */
interface WriteJson {
  readonly revision?: number;
  readonly mod_revision?: number;
  readonly succeeded?: boolean;
  readonly values_omitted?: boolean;
}

function valuesOmittedError(response: WriteJson): QuorateError {
  const { revision = response.mod_revision, succeeded } = response;
  const message = "the write was applied, but the values that it read are no longer available";
  return new QuorateError(message, {
    code: "VALUES_OMITTED",
    outcome: "applied",
    retryable: false,
    status: 200,
    details: { revision, ...(succeeded !== undefined && { succeeded }) },
  });
}

/** Throws VALUES_OMITTED if the node says that its response is incomplete. */
export function throwIfValuesOmitted(body: unknown): void {
  const response = body as WriteJson | null;
  if (response?.values_omitted === true) throw valuesOmittedError(response);
}
