/** The error after which an import may fall back to a plain copy. */
import { CommandError, EXIT } from "../exit.ts";

/** One side cannot be reached, or does not offer this client what an exact import needs. */
export class AccessError extends CommandError {
  constructor(message: string) {
    super(message, EXIT.failed);
  }
}
