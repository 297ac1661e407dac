/** Fills a cluster with keys below `fill/`. */
import { setTimeout as sleep } from "node:timers/promises";
import { Pool } from "undici";

const VALUE = "x".repeat(1_000);
/** Just under the limit of operations in a transaction. */
const KEYS_PER_TXN = 125;
const FILLERS = 4;
/** Retries for about a minute, because a busy machine causes occasional elections. */
const FILL_ATTEMPTS = 600;
/** The retry delay. The leader refuses writes while its disk is behind. */
const FILL_PAUSE_MS = 100;

/** Writes the initial state. Failed transactions are retried, as the puts are idempotent. */
export async function fill(url: string, total: number): Promise<void> {
  const pool = new Pool(url, { connections: FILLERS });
  let next = 0;
  const filler = async () => {
    while (next < total) {
      const from = next;
      next += KEYS_PER_TXN;
      const keys = Array.from({ length: KEYS_PER_TXN }, (_, at) => `fill/${from + at}`);
      const success = keys.map((key) => ({ put: { key, value: VALUE } }));
      const body = JSON.stringify({ success });
      const headers = { "content-type": "application/json" };
      for (let left = FILL_ATTEMPTS; ; left--) {
        const answer = await pool.request({ method: "POST", path: "/v1/txn", headers, body });
        const text = await answer.body.text();
        if (answer.statusCode === 200) break;
        if (left === 1) throw new Error(text);
        await sleep(FILL_PAUSE_MS);
      }
    }
  };
  await Promise.all(Array.from({ length: FILLERS }, filler));
  await pool.close();
}
