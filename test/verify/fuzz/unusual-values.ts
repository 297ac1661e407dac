/** Shared helpers for tests that send well-formed requests with unusual values. */
import type { Writable } from "node:stream";
import { setImmediate } from "node:timers/promises";
import type { EtcdSite } from "../../etcd/api/etcd-site.ts";
import { Prng } from "../../support/prng.ts";
import { within } from "../../service/lab.ts";

export const ROUNDS = Number(process.env["STRANGE_ROUNDS"] ?? 4);
export const SEED = process.env["STRANGE_SEED"] ?? "1";

/**
 * Waits until five writes in a row pass without any call ending, then cancels the remaining calls,
 * since many would block forever. A few random calls are cancelled earlier.
 */
export async function finishOrCancel(calls: readonly Writable[], { service }: EtcdSite) {
  let open = calls.length;
  for (const call of calls) {
    call.once("close", () => open--);
    call.once("response", (response: { resume?: () => void }) => response.resume?.());
  }
  // Use a separate PRNG: the number of draws depends on timing, and must not affect later requests.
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
