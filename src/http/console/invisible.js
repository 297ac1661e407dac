/** For tests in Node.js. A browser gets the bundle of this file that `SHARED_FILES` names. */
export * from "../../lib/invisible.ts";
