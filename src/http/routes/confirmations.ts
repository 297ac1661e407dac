/** `Quorate-Confirm`, with which a client learns that its copy of the watched keys is current. */
import type { IncomingHttpHeaders } from "node:http";
import type { RequestScope } from "../../net/request/scope.ts";
import type { SharedRead } from "../../service/leader/shared-read.ts";
import { invalidParam } from "../errors.ts";
import type { SseSink } from "./sse-sink.ts";

export const CONFIRM_INTERVAL_MS = 10_000;
/** The read for another watch is used if it is at most this old. */
export const CONFIRM_SHARE_MS = 2_000;
/** The delay after a failed read. */
const RETRY_MS = 1_000;

export function wantsConfirmation(headers: IncomingHttpHeaders): boolean {
  const value = headers["quorate-confirm"];
  if (value === undefined || value === "true") return value === "true";
  throw invalidParam('Quorate-Confirm can only be "true"');
}

/** Confirms a watch now, and then regularly until its request ends. */
export function keepConfirming(sink: SseSink, reads: SharedRead, scope: RequestScope): void {
  const openedAt = performance.now();
  let timer: NodeJS.Timeout | undefined;
  const confirm = async (): Promise<void> => {
    const read = await reads.since(Math.max(openedAt, performance.now() - CONFIRM_SHARE_MS));
    if (sink.isEnded) return;
    if (read !== null) sink.confirm(read.revision, Math.floor(read.startedAt - openedAt));
    timer = setTimeout(() => scope.run(confirm), read === null ? RETRY_MS : CONFIRM_INTERVAL_MS);
  };
  scope.onClose(() => clearTimeout(timer));
  scope.run(confirm);
}
