/** `quorate import etcd`: copies the data of a running etcd cluster. */
import { type Command, Option } from "commander";
import { completeEndpoint, parseEndpoint } from "../../client/transport/endpoint.ts";
import type { TlsOptions } from "../../client/transport/tls-options.ts";
import { resolveUserAndPassword } from "../arguments/credentials.ts";
import { nonEmptyParser, onlyOnce, readEndpoints } from "../arguments/argument-parsers.ts";
import { type CommonOptions, type Session, withCommonOptions, withSession } from "../session.ts";
import { readTlsFiles } from "../arguments/tls-flags.ts";

interface ImportFlags extends CommonOptions {
  readonly from: readonly string[];
  readonly fromUser?: string;
  readonly fromCacert?: string;
  readonly fromCert?: string;
  readonly fromKey?: string;
  readonly prefix?: string;
  readonly withUsers?: boolean;
  readonly follow?: boolean;
  readonly deleteExtra?: boolean;
}

const ETCD_PORT = 2379;

/** An unset variable of a script must not extend `--delete-extra` to all keys. */
const readPrefix = nonEmptyParser("To import all keys, omit --prefix.");

const NOTES = `
Keys keep their revisions, versions and leases, and users their passwords. If etcd needs a user, it
must have the role root. A snapshot of etcd is kept in a temporary file meanwhile (see TMPDIR).
Leases do not expire here while the import runs; afterwards their owners must renew them here.
The cluster refuses other writes meanwhile, unless it has keys outside --prefix.
With --prefix, no users or roles are copied. --with-users adds all that this cluster lacks, with all
their rights, also outside the prefix.
A failed import can leave a partial copy, even with exit code 3.
With --follow, changes are copied until Ctrl-C. Both sides are compared at the end. The command can
be run again: it then copies what has changed, and deletes what etcd has deleted. If etcd has
compacted those deletes, that needs --delete-extra.
If a snapshot cannot be imported (no role root, no HTTP/2), only keys and leases are copied, and the
exit code is 6. With --delete-extra, --with-users or a --from-* option, the command fails instead.

Examples:
  quorate import etcd --from http://old:2379 --prefix /registry/ --follow
  quorate import etcd --from https://old:2379 --from-cacert etcd-ca.crt --from-user root

Exit codes: 0 success; 2 usage error; 3 failed; 4 outcome unknown; 6 finished, but something was
left out, such as users.`;

export function addEtcdImport(group: Command): void {
  const user = new Option(
    "--from-user <name[:password]>",
    "the etcd user; prompts for an omitted password",
  );
  const command = group
    .command("etcd")
    .description("Copy keys, leases and users from a running etcd cluster.")
    .requiredOption(
      "--from <url,…>",
      "etcd's client URLs, with https:// for TLS",
      onlyOnce(readEndpoints),
    )
    .addOption(user.env("QUORATE_FROM_USER"))
    .option("--from-cacert <file>", "CA certificate to verify etcd with (default: --cacert)")
    .option("--from-cert <file>", "client certificate for etcd (default: --cert)")
    .option("--from-key <file>", "the private key of --from-cert")
    .option("--prefix <text>", "only keys with this prefix", onlyOnce(readPrefix))
    .option("--with-users", "with --prefix, also copy all users and roles")
    .option("--follow", "keep copying changes until Ctrl-C")
    .option("--delete-extra", "delete keys of this cluster that etcd does not have");
  withCommonOptions(command)
    .addHelpText("after", NOTES)
    .action((flags: ImportFlags) => {
      // The import also signs in to the target as etcd's user.
      const sendsPassword = Boolean(flags.fromUser);
      return withSession({ ...flags, sendsPassword }, "write", (session) => run(session, flags));
    });
}

async function run(session: Session, flags: ImportFlags): Promise<number> {
  // Imported here, as the other commands start faster without it.
  const { importEtcd } = await import("./importer.ts");
  const scheme = flags.fromCacert || flags.fromCert ? "https" : "http";
  const defaults = { scheme, sendsSecret: Boolean(flags.fromUser), port: ETCD_PORT };
  const { fromUser, fromCacert, fromCert, deleteExtra, withUsers } = flags;
  const exact = [fromUser, fromCacert, fromCert, deleteExtra, withUsers];
  return await importEtcd(session, {
    endpoints: flags.from.map((url) => parseEndpoint(completeEndpoint(url, defaults))),
    tls: sourceTls(flags, session.access),
    account: flags.fromUser
      ? await resolveUserAndPassword(flags.fromUser, session.passwords)
      : null,
    timeoutMs: flags.timeout,
    prefix: flags.prefix ?? "",
    follows: flags.follow === true,
    copiesUsers: flags.prefix === undefined || flags.withUsers === true,
    deletesExtra: flags.deleteExtra === true,
    allowsPlainCopy: exact.every((flag) => flag === undefined),
  });
}

/** Reads the TLS files for etcd; `shared` has the defaults. Throws CommandError or InputError. */
function sourceTls(flags: ImportFlags, shared: TlsOptions): TlsOptions {
  const { fromCacert: cacert = "", fromCert: cert = "", fromKey: key = "" } = flags;
  const own = readTlsFiles({ cacert, cert, key }, "--from-");
  return { ca: own.ca ?? shared.ca, cert: own.cert ?? shared.cert, key: own.key ?? shared.key };
}
