/** Sends a command to a running `make run`: `kill-leader`, `start n1` or `add-node`. */
import { sendCommand } from "./control.ts";

const [folder = "", ...words] = process.argv.slice(2);
const response = await sendCommand(folder, words.join(" "));
const hint = `no cluster is running in ${folder}: start make run in another terminal, or set DIR`;
console.log(response ?? hint);
process.exitCode = response === null || response.startsWith("error: ") ? 1 : 0;
