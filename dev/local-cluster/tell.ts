/** Sends a command to a running `make run`: `kill-leader`, `start n1` or `add-node`. */
import { tell } from "./control.ts";

const [folder = "", ...words] = process.argv.slice(2);
const said = await tell(folder, words.join(" "));
const nobody = `no cluster is running in ${folder}: start make run in another terminal, or set DIR`;
console.log(said ?? nobody);
process.exitCode = said === null || said.startsWith("error: ") ? 1 : 0;
