/** `quorate certs …`: certificates for nodes and users, for those who have no authority. */
import { existsSync, mkdirSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { type Command, InvalidArgumentError } from "commander";
import type { Subject } from "../certs/authority.ts";
import type { CertsFolder } from "../certs/folder.ts";
import { InputError } from "../lib/node-text.ts";
import { parseList } from "../lib/parse.ts";
import { CommandError, EXIT } from "./exit.ts";
import { Output } from "./output.ts";
import { readMember, wholeNumber } from "./readers.ts";
import { lockDirectory } from "../storage/node-lock.ts";
import { StorageError } from "../storage/storage-error.ts";

interface CertsFlags {
  readonly dir: string;
  readonly days: number;
}

type Work = (folder: CertsFolder, output: Output) => Promise<void>;

const DAYS = 365;
/** A hundred years. */
const DAYS_MAX = 36_525;
/** Every node is also reached from its own machine. */
const LOCAL_HOSTS = ["localhost", "127.0.0.1"];

/** Adds `certs` with its commands. */
export function addCertsCommands(program: Command): void {
  const certs = program
    .command("certs")
    .description("Make and renew certificates, where you have no authority of your own.")
    .addHelpText(
      "after",
      `
Examples:
  quorate certs create n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3,n3.example.com root
  quorate certs renew
  quorate certs revoke alice`,
    );
  withFlags(certs.command("create"))
    .description("Make certificates for nodes (name=host,host…) and for users (name).")
    .argument("<who...>", "n1=10.0.0.1 is a node with its host, and alice a user", readSubjects)
    .action((who: readonly Subject[], flags: CertsFlags) => {
      return withFolder(flags, (folder, output) => create(folder, who, output), true);
    });
  withFlags(certs.command("renew"))
    .description("Make new certificates for the same names and hosts.")
    .argument("[names...]", "of nodes and users; all by default")
    .action((names: readonly string[], flags: CertsFlags) => {
      return withFolder(flags, (folder, output) => renew(folder, names, output));
    });
  withFlags(certs.command("revoke"))
    .description("Write a list by which nodes refuse all certificates of a name.")
    .argument("<name>", "of a node or a user", readMember)
    .action((name: string, flags: CertsFlags) => {
      return withFolder(flags, async (folder, output) => {
        const list = await folder.revoke(name);
        const text =
          `${name} is in ${list}: copy that to every node. One without --client-crl-file and ` +
          "--peer-crl-file has to be restarted with them";
        output.say(text, { list, name });
      });
    });
}

function withFlags(command: Command): Command {
  return command
    .option("--dir <path>", "where the files are", "certs")
    .option("--days <n>", "how long new certificates are valid", wholeNumber(1, DAYS_MAX), DAYS);
}

async function withFolder({ dir, days }: CertsFlags, work: Work, mayMakeIt = false): Promise<void> {
  // Imported here, as other commands start faster without it.
  const folders = await import("../certs/folder.ts");
  try {
    if (mayMakeIt) mkdirSync(dir, { recursive: true, mode: 0o700 });
    // Of two commands at once, one would forget what the other has signed.
    const lock = existsSync(dir) ? await lockDirectory(dir) : null;
    try {
      await work(new folders.CertsFolder(dir, days), new Output(process.stdout));
    } finally {
      await lock?.unlock();
    }
  } catch (error) {
    const isPlain = [folders.CertsError, StorageError, InputError].some((t) => error instanceof t);
    const { code, message } = error as NodeJS.ErrnoException;
    if (isPlain) throw new CommandError(message, EXIT.failed);
    if (code === undefined) throw error;
    throw new CommandError(`${dir} cannot be used: ${message}`, EXIT.failed);
  }
}

/** Commander calls it for each argument, with what came before. */
function readSubjects(text: string, before: readonly Subject[] | undefined): readonly Subject[] {
  const [name = "", ...rest] = text.split("=");
  readMember(name);
  if (rest.length === 0) return [...(before ?? []), { name, hosts: [] }];
  const isHost = (host: string) => isIP(host) !== 0 || /^(\*\.)?[\w.-]+$/.test(host);
  const hosts = parseList(rest.join("="), (host) => (isHost(host) ? host : null));
  if (hosts === null) {
    throw new InvalidArgumentError(
      "Use name=host,host… with names or IP addresses, without ports.",
    );
  }
  return [...(before ?? []), { name, hosts: [...new Set([...hosts, name, ...LOCAL_HOSTS])] }];
}

async function create(folder: CertsFolder, who: readonly Subject[], output: Output): Promise<void> {
  const known = folder.subjects.map(({ name }) => name);
  const twice = who.find(({ name }) => known.includes(name));
  if (twice !== undefined) {
    const text = `${twice.name} has a certificate: make a new one with quorate certs renew`;
    throw new CommandError(text, EXIT.no);
  }
  if (!folder.hasAuthority) await folder.makeAuthority();
  for (const subject of who) await folder.certify(subject);
  const files = who.map(({ name }) => join(folder.path, `${name}.crt`));
  output.say([`made ${files.join(", ")}`, ...nextSteps(folder, who)].join("\n"), { files });
}

/** What to do with the files. */
function nextSteps({ path, subjects }: CertsFolder, who: readonly Subject[]): readonly string[] {
  const isNode = ({ hosts }: Subject) => hosts.length > 0;
  const node = who.find(isNode);
  const user = who.find(({ hosts }) => hosts.length === 0);
  const steps: string[] = [];
  if (node !== undefined) {
    const { name } = node;
    steps.push(
      "\nCopy ca.crt to every node, with its own two files. All URLs begin with https:// from then",
      `on. Start ${name} with these flags, and the others likewise:`,
      `  --cert-file ${name}.crt --key-file ${name}.key --trusted-ca-file ca.crt \\`,
      `  --peer-cert-file ${name}.crt --peer-key-file ${name}.key --peer-trusted-ca-file ca.crt`,
    );
  }
  if (user !== undefined) {
    const file = join(path, user.name);
    const host = subjects.find(isNode)?.hosts[0] ?? "n1";
    steps.push(
      `\nThe user ${user.name} asks the cluster so:`,
      `  quorate status --endpoints https://${host}:4001 \\`,
      `    --cacert ${join(path, "ca.crt")} --cert ${file}.crt --key ${file}.key`,
    );
  }
  const secret = join(path, "ca.key");
  return [...steps, `\nKeep ${secret} away from the nodes: it can make any certificate.`];
}

async function renew(folder: CertsFolder, names: readonly string[], output: Output): Promise<void> {
  const all = folder.subjects;
  const unknown = names.find((name) => !all.some((subject) => subject.name === name));
  if (unknown !== undefined || all.length === 0) {
    const whose = unknown === undefined ? "" : ` of ${unknown}`;
    const text = `${folder.path} has no certificate${whose}`;
    throw new CommandError(`${text}: quorate certs create makes it`, EXIT.no);
  }
  const hasNewAuthority = await folder.renewAuthority();
  const wanted = all.filter(({ name }) => names.length === 0 || names.includes(name));
  for (const subject of wanted) await folder.certify(subject);
  const files = wanted.map(({ name }) => join(folder.path, `${name}.crt`));
  if (hasNewAuthority) files.push(join(folder.path, "ca.crt"));
  const next = "Copy the files over the old ones: nodes notice that by themselves.";
  output.say(`renewed ${files.join(", ")}\n${next}`, { files });
}
