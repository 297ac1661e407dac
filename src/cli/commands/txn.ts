/** `quorate txn`: runs an atomic transaction that is given as JSON. */
import type { Command } from "commander";
import { QuorateError } from "../../client/error.ts";
import { txnKindOf } from "../../client/txn-limits.ts";
import { InputError } from "../../lib/input-error.ts";
import { jsonOrNull } from "../../lib/json.nodejs.ts";
import { readFileBytes } from "../../lib/read-input.nodejs.ts";
import { toUtf8 } from "../../lib/text.nodejs.ts";
import { onlyOnce, readName } from "../arguments/argument-parsers.ts";
import { CommandError, EXIT } from "../exit.ts";
import { isStandardInput, readStandardInput } from "../arguments/input.ts";
import { repeatedFieldIn } from "../../lib/repeated-fields.ts";
import { prepareQuickExit } from "../quick-exit.ts";
import { type CommonOptions, type Session, withCommonOptions, withSession } from "../session.ts";

interface TxnFlags extends CommonOptions {
  readonly file?: string;
}

/** The status with which a node rejects an invalid transaction. */
const STATUS_BAD_REQUEST = 400;

const NOTES = `
The transaction is JSON, as for POST /v1/txn. If every comparison holds, the "success" operations
run atomically, otherwise the "failure" operations. A comparison uses one of version, mod_revision,
create_revision, lease, value and exists; an operation is one of put, get, delete, delete_prefix and
increment. Each list has at most 10,000 items. With more than 128, the command does not retry.

Examples:
  echo '{"compare": [{"key": "color", "value": "blue"}],
         "success": [{"put": {"key": "color", "value": "green"}}],
         "failure": [{"get": {"key": "color"}}]}' | quorate txn
  quorate txn --file move.json
  quorate lock deploy -- sh -c 'quorate txn << END
  {"compare": [{"key": "\${QUORATE_LOCK_KEY}", "create_revision": \${QUORATE_LOCK_TOKEN}}],
   "success": [{"put": {"key": "deployed", "value": "v2"}}]}
  END'

Exit codes: 0 the comparisons held; 1 they did not; 2 usage error; 3 failed, not applied; 4 applied
or possibly applied, but the result is unknown.`;

export function addTxnCommand(program: Command): void {
  const command = program
    .command("txn")
    .description("Run an atomic transaction, read as JSON from standard input.")
    .option(
      "--file <path>",
      "read the transaction from this file; - is standard input",
      onlyOnce(readName),
    );
  withCommonOptions(command)
    .addHelpText("after", NOTES)
    .action(async (flags: TxnFlags) => {
      const { file = "-" } = flags;
      const hasDataOnStdin = isStandardInput(file);
      const source = hasDataOnStdin ? "standard input" : `--file ${file}`;
      const bytes = hasDataOnStdin ? await readStandardInput() : readFileBytes(file, source);
      const body = toUtf8(bytes, source);
      await withSession({ ...flags, hasDataOnStdin }, "write", (session) => {
        prepareQuickExit();
        return txn(session, body, flags);
      });
    });
}

/**
 * Sends the transaction unchanged, and prints the result. The server validates it, but does not
 * notice a repeated field. Returns exit code 1 if a comparison failed.
 */
async function txn(
  { caller, output }: Session,
  body: Uint8Array,
  { file = "-" }: TxnFlags,
): Promise<number> {
  const text = new TextDecoder().decode(body);
  const json = jsonOrNull(text);
  const repeated = json === null ? null : repeatedFieldIn(text);
  if (repeated !== null) throw invalidTransaction(file, repeated);
  const headers = { "content-type": "application/json" };
  const kind = txnKindOf(json ?? {});
  const call = { kind, method: "POST", path: "/v1/txn", headers, body } as const;
  try {
    const result = await caller.call<{ readonly succeeded: boolean }>(call);
    output.print(JSON.stringify(result, null, 2), result, [result.succeeded]);
    return result.succeeded ? EXIT.done : EXIT.no;
  } catch (error) {
    if (!(error instanceof QuorateError) || error.status !== STATUS_BAD_REQUEST) throw error;
    throw invalidTransaction(file, (await syntaxErrorIn(text)) ?? error.message);
  }
}

function invalidTransaction(file: string, problem: string): CommandError {
  const where = file === "-" ? "standard input" : file;
  const text = `${where} is not a valid transaction: ${problem}`;
  return new CommandError(`${text}; quorate txn --help shows an example`, EXIT.usage);
}

/** Describes a syntax error with its line number, which the server does not report. */
async function syntaxErrorIn(text: string): Promise<string | null> {
  const { parseJson } = await import("../../lib/json-problem.ts");
  try {
    parseJson(text.replace(/\r\n?/g, "\n"), "it");
    return null;
  } catch (error) {
    if (error instanceof InputError) return error.message;
    throw error;
  }
}
