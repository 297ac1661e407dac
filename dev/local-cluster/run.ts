/** `make run`: runs a local cluster until Ctrl-C. Targets such as `make start` control it. */
import { setTimeout as sleep } from "node:timers/promises";
import { createColors } from "picocolors";
import { serveControl } from "./control.ts";
import { DevCerts } from "./certs.ts";
import { DevCluster, SignInError } from "./cluster.ts";

/** Use colors only on a terminal. By default, picocolors also uses them if CI is set. */
const colors = createColors(process.stdout.isTTY === true);
const COLORS = [colors.cyan, colors.magenta, colors.yellow, colors.blue, colors.green];
const POLL_MS = 100;

const [folder = "", clientPort, peerPort, certs] = process.argv.slice(2);
/** Node n9 needs the eighth port after the first one. */
const PORT_MAX = 65_527;
let isReady = false;
let isEnding = false;
const cluster = new DevCluster({
  folder,
  clientPort: readPort("CLIENT_PORT", clientPort),
  peerPort: readPort("PEER_PORT", peerPort),
  certs: openCerts(),
  user: process.env["QUORATE_USER"],
  print,
  onLost: (name, how) => {
    if (isReady) print(name, colors.red(`exited: ${how}. To restart it: make start`));
    else void end(`${name} could not start: see its last log line`);
  },
});

process.on("SIGINT", () => void end());
process.on("SIGTERM", () => void end());
process.on("SIGHUP", () => void end());
try {
  // The socket also keeps this process alive while all nodes are down.
  await serveControl(folder, handleCommand);
  await cluster.start();
  await ready();
} catch (error) {
  await end((error as Error).message);
}

function openCerts(): DevCerts | null {
  try {
    return certs === undefined ? null : new DevCerts(certs);
  } catch (error) {
    return exitWithError((error as Error).message);
  }
}

function readPort(variable: string, text = ""): number {
  const port = Number(text);
  if (Number.isInteger(port) && port > 0 && port <= PORT_MAX) return port;
  return exitWithError(`${variable} must be a port number such as 6001, not ${text}`);
}

/** Exits with an error. Use this only before any node has started. */
function exitWithError(errorMessage: string): never {
  console.error(colors.red(`make run: ${errorMessage}`));
  process.exit(1);
}

function print(name: string, line: string): void {
  const color = COLORS[(Number(name.slice(1)) - 1) % COLORS.length] ?? String;
  console.log(`${color(`${name} |`)} ${line}`);
}

/** Stops all nodes and exits, with code 1 if an error message is given. */
async function end(errorMessage?: string): Promise<void> {
  if (isEnding) return;
  isEnding = true;
  await cluster.stop();
  if (errorMessage !== undefined) console.error(colors.red(`make run: ${errorMessage}`));
  process.exit(errorMessage === undefined ? 0 : 1);
}

async function ready(): Promise<void> {
  let leader = await describeLeader();
  while (leader === null || !(await cluster.areAllReady())) {
    await sleep(POLL_MS);
    leader = await describeLeader();
  }
  isReady = true;
  const [first, second] = cluster.nodes;
  // The other make targets default to the same folder.
  const where = folder === ".quorate" ? "" : ` DIR=${folder}`;
  const files = `--cacert ${certs}/ca.crt --cert ${certs}/root.crt --key ${certs}/root.key`;
  const curl = certs === undefined ? "curl" : `curl ${files}`;
  console.log(
    colors.green(`
Console: ${first?.url}/ui

The cluster is ready; ${leader}. Its data is in ${folder}. In another terminal:

  ${curl} --json '{"value":"hello"}' ${first?.url}/keys/greeting/
  ${curl} ${(second ?? first)?.url}/keys/greeting/
  make kill-leader${where}
  make start${where}
  make add-node${where}

Press Ctrl-C to stop the cluster.
`),
  );
}

/** Returns null while there is no leader. */
async function describeLeader(): Promise<string | null> {
  try {
    const leader = await cluster.leader();
    return leader && `${leader.name} is the leader`;
  } catch (error) {
    if (!(error instanceof SignInError)) throw error;
    return `${error.message}. Add -u root to curl`;
  }
}

/** Handles a command from `make kill-leader` or another control target. */
async function handleCommand(line: string): Promise<string> {
  const [command = "", name = ""] = line.split(" ");
  switch (command) {
    case "hello":
      return "the cluster is running";
    case "kill-leader":
      return cluster.killLeader();
    case "start":
      return cluster.restart(name);
    case "add-node":
      return cluster.add();
    case "remove-node":
      return cluster.remove(name);
    default:
      return `error: unknown command ${line}`;
  }
}
