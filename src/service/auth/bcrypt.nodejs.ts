/**
 * bcrypt, the password hash of etcd. The library is plain JavaScript, and needs about 100 ms for a
 * hash, so it runs in a worker thread. Hashes are rare, so each has a thread of its own.
 */
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { bcryptSource } from "./bcrypt-source.nodejs.ts";

/** The program may be a single file, so the thread gets its code as text. */
const THREAD = `
  const { parentPort, workerData } = require("node:worker_threads");
  const library = { exports: {} };
  const load = new Function("module", "exports", "require", workerData.source);
  load(library, library.exports, require);
  parentPort.postMessage(library.exports.hashSync(workerData.password, workerData.salt));
`;

/** `salt` is an existing hash whose salt and cost are reused, or the cost for a new salt. */
export async function bcrypt(password: string, salt: string | number): Promise<string> {
  const workerData = { source: bcryptSource(), password, salt };
  const [hash] = await once(
    // A thread would run the preloads of NODE_OPTIONS, even in the single executable.
    new Worker(THREAD, { eval: true, execArgv: [], env: {}, workerData }),
    "message",
  );
  return hash as string;
}
