/**
 * The values of `node:http`. An `import` of it evaluates all its exports, and `WebSocket` loads a
 * second copy of undici, which takes a twentieth of a node's start.
 */
export const { IncomingMessage, ServerResponse, STATUS_CODES } =
  process.getBuiltinModule("node:http");
