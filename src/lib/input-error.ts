/** Input that cannot be read. The message is one line that names the source. */
export class InputError extends Error {
  override readonly name: string = "InputError";
}
