/** The logger, as code below the server sees it. */
export interface Log {
  info(message: string): void;
  warn(message: string): void;
}
