/** Counts the operations that this process has applied, for metrics. They are not replicated. */
import type { Command } from "./commands/command.ts";
import type { KvResult, TxnResult } from "./commands/result.ts";

export class OperationCounts {
  put = 0;
  increment = 0;
  delete = 0;
  /** Reads inside transactions. */
  get = 0;
  txn = 0;

  add(command: Command, result: KvResult): void {
    if (!result.ok || result.isReplay === true) return;
    if (command.type === "as" || command.type === "once") this.add(command.command, result);
    else if (command.type === "put" || command.type === "delete") this[command.type] += 1;
    else if (result.txn !== undefined) this.addTxn(result.txn);
  }

  private addTxn({ results }: TxnResult): void {
    this.txn += 1;
    for (const each of results) {
      if (each.type === "txn") this.addTxn(each);
      else this[each.type] += 1;
    }
  }
}
