/** Throws a clear error on a Node.js that is too old, before the dependencies fail on it. */

const OLDEST = "22.19";

const { node } = process.versions;
const [major = 0, minor = 0] = node.split(".").map(Number);
const [majorMin = 0, minorMin = 0] = OLDEST.split(".").map(Number);

if (major < majorMin || (major === majorMin && minor < minorMin)) {
  const error = new Error(`Quorate needs Node.js ${OLDEST} or later; this is ${major}.${minor}`);
  // Omits the stack trace, which would distract from the message.
  error.stack = error.message;
  throw error;
}
