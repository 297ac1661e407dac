/**
 * Re-exports from `node:http`. Importing that module evaluates all its exports, and `WebSocket`
 * then loads a second copy of undici, which costs 5 % of the startup time.
 */
export const { IncomingMessage, ServerResponse, STATUS_CODES } =
  process.getBuiltinModule("node:http");
