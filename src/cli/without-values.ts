/** For the commands whose transactions need none of the values that a response can carry. */
import { QuorateError } from "../client/error.ts";

/**
 * Handles the rejection of a transaction. If only its values are missing, this returns the rest of
 * the response, which is `succeeded` and `revision`. It throws any other error again.
 */
export function acceptWithoutValues(error: unknown): QuorateError["details"] {
  if (error instanceof QuorateError && error.code === "VALUES_OMITTED") return error.details;
  throw error;
}
