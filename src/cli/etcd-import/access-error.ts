/** The error after which an import may fall back to a plain copy. */
import { CommandError, EXIT } from "../exit.ts";

/** The source or target is unreachable, or denies access that a snapshot import requires. */
export class AccessError extends CommandError {
  constructor(message: string) {
    super(message, EXIT.failed);
  }
}
