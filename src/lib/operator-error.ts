/** A failure that the operator can fix. The message is one line that says what to do. */
export class OperatorError extends Error {
  override readonly name = "OperatorError";
}

export interface Ambiguity {
  /** The argument as the operator has given it. */
  readonly argument: string;
  /** The values that can take its place. `to` replaces a value of --to that would be refused. */
  readonly choices: readonly { label: string; value: string; cluster?: string; to?: string }[];
}

/** An argument has several meanings. The command line prints a command for each. */
export class AmbiguousArgumentError extends OperatorError {
  readonly ambiguity: Ambiguity;

  constructor(message: string, ambiguity: Ambiguity) {
    super(message);
    this.ambiguity = ambiguity;
  }
}
