/** The bank workload: transactional transfers, and reads of all accounts by list, page or batch. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Change } from "../../core/watch/validate.ts";
import {
  type ApiResponse,
  type HttpClient,
  type JsonBody,
  type ClientContext,
} from "./http-client.ts";
import {
  type Account,
  type Bank,
  bankProblems,
  type BankRead,
  type Transfer,
} from "./bank-checks.ts";
import { createClients, ClientPool, type OperationCount, type Workload } from "./workload.ts";

const ACCOUNTS = 8;
const OPENING = 100;
const BANK: Bank = { prefix: "work/bank/", accounts: ACCOUNTS, total: ACCOUNTS * OPENING };
const KEYS = Array.from({ length: ACCOUNTS }, (_, at) => `${BANK.prefix}${at}`);
const AMOUNT_MAX = 20;
const TELLERS = 3;
const READERS = 2;
/** The mean pause between a client's steps. */
const PAUSE_MS = 60;
/** Smaller than the number of accounts, so that a read takes several pages. */
const PAGE = 3;

interface Item {
  readonly key: string;
  readonly value: string;
  readonly mod_revision: number;
}

/** One page of accounts, and the revision that it was read at. */
interface Page {
  readonly items: readonly Item[];
  readonly revision: number;
  readonly cursor: string | null;
}

export class BankWorkload implements Workload {
  readonly name = "bank";
  readonly #random: ClientContext["random"];
  readonly #pool: ClientPool;
  readonly #readings: BankRead[] = [];
  readonly #transfers: Transfer[] = [];
  #names = 0;
  #isOpen = false;

  constructor(context: ClientContext) {
    this.#random = context.random;
    this.#pool = new ClientPool(createClients(context, TELLERS + READERS), async (client, at) => {
      if (!this.#isOpen) await this.#open(client);
      else if (at < TELLERS) await this.#transfer(client);
      else await this.#read(client);
      await sleep(this.#random.between(1, 2 * PAUSE_MS));
    });
  }

  get operationCounts(): readonly OperationCount[] {
    const done = this.#transfers.filter(({ outcome }) => outcome === "ok").length;
    const past = this.#readings.filter(({ isHistorical }) => isHistorical).length;
    return [
      { name: "transfers", count: done, isRequired: true },
      { name: "sums checked", count: this.#readings.length, isRequired: true },
      { name: "sums of the past checked", count: past, isRequired: true },
    ];
  }

  finish(): Promise<void> {
    return this.#pool.stop();
  }

  problems(history: readonly Change[]): readonly string[] {
    const observed = { readings: this.#readings, transfers: this.#transfers };
    return [...this.#pool.problems, ...bankProblems(BANK, observed, history)];
  }

  /** Creates all accounts with the same balance, unless another client already has. */
  async #open(client: HttpClient): Promise<void> {
    const value = JSON.stringify({ balance: OPENING, by: "the opening" } satisfies Account);
    const compare = [{ key: KEYS[0], exists: false }];
    const body = { compare, success: KEYS.map((key) => ({ put: { key, value } })) };
    const result = await client.send({ method: "POST", path: "/v1/txn", body });
    if (result.outcome === "ok") this.#isOpen = true;
  }

  /** Transfers between two random accounts, on condition that neither has changed. */
  async #transfer(client: HttpClient): Promise<void> {
    const from = this.#random.below(ACCOUNTS);
    const to = (from + this.#random.between(1, ACCOUNTS - 1)) % ACCOUNTS;
    const keys = [KEYS[from], KEYS[to]];
    const found = await client.send({ method: "POST", path: "/v1/batch/get", body: { keys } });
    if (found.outcome !== "ok") return;
    const [payer, payee] = pageIn(found.body).items;
    if (payer === undefined || payee === undefined) throw new Error("an account is gone");
    const name = `transfer ${++this.#names}`;
    const amount = this.#random.between(1, AMOUNT_MAX);
    const put = ({ key, value }: Item, more: number) => {
      const { balance } = JSON.parse(value) as Account;
      return { put: { key, value: JSON.stringify({ balance: balance + more, by: name }) } };
    };
    const body = {
      compare: [payer, payee].map(({ key, mod_revision }) => ({ key, mod_revision })),
      success: [put(payer, -amount), put(payee, amount)],
    };
    const result = await client.send({ method: "POST", path: "/v1/txn", body });
    this.#transfers.push(transferOf(name, result));
  }

  async #read(client: HttpClient): Promise<void> {
    const past = this.#random.chance(30) ? this.#readings.at(-this.#random.between(1, 100)) : null;
    const revision = past?.revision ?? null;
    const how = this.#random.pick(["list", "pages", "batch"]);
    const call = performance.now();
    const page = await this.#pages(client, { how, revision });
    if (page === null) return;
    const values = new Map(page.items.map(({ key, value }) => [key, value]));
    this.#readings.push({
      how: revision === null ? how : `${how} of the past`,
      revision: page.revision,
      isHistorical: revision !== null,
      values,
      call,
      end: performance.now(),
    });
  }

  /** Reads all accounts at `revision`, or at the latest if it is null. Returns null on failure. */
  async #pages(
    client: HttpClient,
    { how, revision }: { readonly how: string; readonly revision: number | null },
  ): Promise<Omit<Page, "cursor"> | null> {
    const at = revision === null ? "" : `revision=${revision}`;
    if (how === "batch") {
      const path = `/v1/batch/get?${at}`;
      const result = await client.send({ method: "POST", path, body: { keys: KEYS } });
      return result.outcome === "ok" ? pageIn(result.body) : null;
    }
    const list = `/v1/kv?prefix=${BANK.prefix}&limit=${how === "list" ? ACCOUNTS : PAGE}&${at}`;
    const items: Item[] = [];
    let cursor: string | null = null;
    let observed = 0;
    do {
      const more: string = cursor === null ? "" : `&cursor=${encodeURIComponent(cursor)}`;
      const result: ApiResponse = await client.send({ method: "GET", path: `${list}${more}` });
      if (result.outcome !== "ok") return null;
      const page = pageIn(result.body);
      if (cursor !== null && page.revision !== observed) {
        throw new Error(`a cursor went from revision ${observed} to ${page.revision}`);
      }
      items.push(...page.items);
      observed = page.revision;
      cursor = page.cursor;
    } while (cursor !== null && items.length <= ACCOUNTS);
    return { items, revision: observed };
  }
}

function pageIn(body: JsonBody): Page {
  return { cursor: null, ...(body as object) } as Page;
}

function transferOf(name: string, result: ApiResponse): Transfer {
  const { call, end } = result;
  if (result.outcome !== "ok") return { name, outcome: result.outcome, revision: null, call, end };
  const { succeeded, revision } = result.body;
  if (succeeded !== true) return { name, outcome: "refused", revision: null, call, end };
  return { name, outcome: "ok", revision: Number(revision), call, end };
}
