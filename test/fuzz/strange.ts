/** What the tests share that send well-formed requests with strange values. */
import type { Writable } from "node:stream";
import { setImmediate } from "node:timers/promises";
import type { EtcdSite } from "../etcd/etcd-site.ts";
import { Prng } from "../support/prng.ts";
import { within } from "../service/lab.ts";

export const ROUNDS = Number(process.env["STRANGE_ROUNDS"] ?? 4);
export const SEED = process.env["STRANGE_SEED"] ?? "1";

/**
 * Ends the calls when some writes have gone by without an answer, as many would never end. A
 * few are cancelled earlier, while they are at work.
 */
export async function answerOrWait(calls: readonly Writable[], { service }: EtcdSite) {
  let open = calls.length;
  for (const call of calls) {
    call.once("close", () => open--);
    call.once("response", (response: { resume?: () => void }) => response.resume?.());
  }
  // Its own, as the number of draws depends on time, and must not change the next requests.
  const random = new Prng(`${service.revision}`);
  for (let quiet = 0; quiet < 5; ) {
    const before = open;
    await service.write({ type: "clock" }, { ...within(60_000), author: "node" });
    await setImmediate();
    for (const call of calls) if (random.chance(2)) call.destroy();
    quiet = open === before ? quiet + 1 : 0;
  }
  for (const call of calls) call.destroy();
}
