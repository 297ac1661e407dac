/** `quorate certs …`: a built-in certificate authority that issues node and user certificates. */
import { existsSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { type Command, InvalidArgumentError } from "commander";
import { createDirectory, syncIfSupported } from "../../lib/files.nodejs.ts";
import type { Subject } from "../../server/tls/certs/authority.ts";
import type { CertsFolder } from "../../server/tls/certs/folder.ts";
import { InputError } from "../../lib/input-error.ts";
import { parseList } from "../../lib/parse.ts";
import { CommandError, EXIT } from "../exit.ts";
import { outputOption } from "../arguments/global-options.ts";
import { Output, type OutputFlags } from "../output/output.ts";
import { readMember, integerParser } from "../arguments/argument-parsers.ts";
import { lockDirectory } from "../../core/storage/lock.nodejs.ts";
import { StorageError } from "../../core/storage/storage-error.ts";

interface CertsFlags extends OutputFlags {
  readonly dir: string;
  readonly days: number;
}

type CertsAction = (folder: CertsFolder, output: Output) => Promise<void>;

const DAYS = 365;
/** A hundred years. */
const DAYS_MAX = 36_525;
/** Added to every node certificate, so that local clients can connect. */
const LOCAL_HOSTS = ["localhost", "127.0.0.1"];

/** Adds `certs` and its subcommands. */
export function addCertsCommands(program: Command): void {
  const certs = program
    .command("certs")
    .description("Create, renew and revoke TLS certificates with a built-in CA.")
    .addHelpText(
      "after",
      `
Examples:
  quorate certs create n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3,n3.example.com root
  quorate certs renew
  quorate certs revoke alice`,
    );
  withFlags(certs.command("create"))
    .description("Create certificates for nodes (name=host,host…) and for users (name).")
    .argument("<who...>", "a node with its hosts (n1=10.0.0.1), or a user (alice)", readSubjects)
    .action((requested: readonly Subject[], flags: CertsFlags) => {
      return withFolder(flags, (folder, output) => create(folder, requested, output), true);
    });
  withFlags(certs.command("renew"))
    .description("Issue new certificates for the same names and hosts.")
    .argument("[names...]", "node and user names (default: all)")
    .action((names: readonly string[], flags: CertsFlags) => {
      return withFolder(flags, (folder, output) => renew(folder, names, output));
    });
  withFlags(certs.command("revoke"))
    .description("Add all certificates of a node or user to the revocation list.")
    .argument("<name>", "the name of a node or user", readMember)
    .action((name: string, flags: CertsFlags) => {
      return withFolder(flags, async (folder, output) => {
        const list = await folder.revoke(name);
        const text =
          `${name} is revoked in ${list}: copy it to every node. Nodes without --client-crl-file ` +
          "and --peer-crl-file must be restarted with those flags";
        output.print(text, { list, name });
      });
    });
}

function withFlags(command: Command): Command {
  return command
    .option("--dir <path>", "the certificate directory", "certs")
    .option("--days <n>", "validity of new certificates in days", integerParser(1, DAYS_MAX), DAYS)
    .addOption(outputOption());
}

async function withFolder(
  flags: CertsFlags,
  work: CertsAction,
  createIfMissing = false,
): Promise<void> {
  const { dir, days, output: format } = flags;
  // Imported here, as other commands start faster without it.
  const folders = await import("../../server/tls/certs/folder.ts");
  try {
    if (createIfMissing) createDirectory(dir, syncIfSupported);
    // Concurrent commands would overwrite each other's record of issued certificates.
    const lock = existsSync(dir) ? await lockDirectory(dir) : null;
    try {
      await work(new folders.CertsFolder(dir, days), new Output(process.stdout, format));
    } finally {
      await lock?.unlock();
    }
  } catch (error) {
    const isExpected = [folders.CertsError, StorageError, InputError].some(
      (t) => error instanceof t,
    );
    const { code, message } = error as NodeJS.ErrnoException;
    if (isExpected) throw new CommandError(message, EXIT.failed);
    if (code === undefined) throw error;
    throw new CommandError(`${dir} cannot be used: ${message}`, EXIT.failed);
  }
}

/** Parses one `name` or `name=host,…` argument, and appends it to the earlier ones. */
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

async function create(
  folder: CertsFolder,
  requested: readonly Subject[],
  output: Output,
): Promise<void> {
  const known = folder.subjects.map(({ name }) => name);
  const duplicate = requested.find(({ name }) => known.includes(name));
  if (duplicate !== undefined) {
    const text = `${duplicate.name} already has a certificate: use quorate certs renew`;
    throw new CommandError(text, EXIT.no);
  }
  if (!folder.hasAuthority) await folder.makeAuthority();
  for (const subject of requested) await folder.certify(subject);
  const files = requested.map(({ name }) => join(folder.path, `${name}.crt`));
  output.print([`created ${files.join(", ")}`, ...nextSteps(folder, requested)].join("\n"), {
    files,
  });
}

/** Returns instructions for using the new certificates. */
function nextSteps(
  { path, subjects }: CertsFolder,
  requested: readonly Subject[],
): readonly string[] {
  const isNode = ({ hosts }: Subject) => hosts.length > 0;
  const node = requested.find(isNode);
  const user = requested.find(({ hosts }) => hosts.length === 0);
  const steps: string[] = [];
  if (node !== undefined) {
    const { name } = node;
    steps.push(
      "\nCopy ca.crt and each node's certificate and key to that node. Use https:// in all URLs.",
      `Start ${name} with these flags, and the others likewise:`,
      `  --cert-file ${name}.crt --key-file ${name}.key --trusted-ca-file ca.crt \\`,
      "  --client-cert-auth \\",
      `  --peer-cert-file ${name}.crt --peer-key-file ${name}.key --peer-trusted-ca-file ca.crt`,
    );
    if (subjects.every(isNode)) {
      steps.push(`\nClients need a certificate too: quorate certs create root --dir ${path}`);
    }
  }
  if (user !== undefined) {
    const file = join(path, user.name);
    const host = subjects.find(isNode)?.hosts[0] ?? "n1";
    steps.push(
      `\nTo connect as ${user.name}:`,
      `  quorate status --endpoints https://${host}:4001 \\`,
      `    --cacert ${join(path, "ca.crt")} --cert ${file}.crt --key ${file}.key`,
    );
  }
  const secret = join(path, "ca.key");
  return [...steps, `\nKeep ${secret} off the nodes: it can sign any certificate.`];
}

async function renew(folder: CertsFolder, names: readonly string[], output: Output): Promise<void> {
  const all = folder.subjects;
  const unknown = names.find((name) => !all.some((subject) => subject.name === name));
  if (unknown !== undefined || all.length === 0) {
    const suffix = unknown === undefined ? "" : ` for ${unknown}`;
    const text = `${folder.path} has no certificate${suffix}`;
    throw new CommandError(`${text}: run quorate certs create`, EXIT.no);
  }
  const hasNewAuthority = await folder.renewAuthority();
  const wanted = all.filter(({ name }) => names.length === 0 || names.includes(name));
  for (const subject of wanted) await folder.certify(subject);
  const files = wanted.map(({ name }) => join(folder.path, `${name}.crt`));
  if (hasNewAuthority) files.push(join(folder.path, "ca.crt"));
  const next = "Replace the old files with them: nodes reload certificates automatically.";
  output.print(`renewed ${files.join(", ")}\n${next}`, { files });
}
