/** Renders `quorate top --by`: the busiest prefixes or clients. */
import type { Top, TopRow } from "../../client/index.ts";
import { displayPrefix, prefixToJson } from "../output/named-prefix.ts";
import type { ListItem, Output } from "../output/output.ts";
import { warn } from "../session.ts";
import { formatSize } from "../output/units.ts";

/** The number of screen lines that are not rows. */
const OTHER_LINES = 5;

/** At a terminal, prints only the rows that fit into `screenLines`. */
export async function printTraffic(
  { rows, missing }: Top,
  output: Output,
  screenLines: number,
): Promise<void> {
  const isScreen = output.format === "table" && output.isTerminal;
  const shown = isScreen ? rows.slice(0, Math.max(1, screenLines - OTHER_LINES)) : rows;
  await output.lines(shown.map(toListItem));
  const without = `without the requests to ${missing.join(", ")}: no response`;
  if (isScreen) {
    if (missing.length > 0) output.print(`\n${without}`, {});
    output.print(
      `\n${rows.length === 0 ? "no " : ""}requests in the last minute; press q to quit`,
      {},
    );
  } else if (missing.length > 0) warn(without);
}

function toListItem(row: TopRow): ListItem {
  const { prefix, keyEncoding, client = "", user = null, requests, reads, writes } = row;
  const { bytes, readBytes, writtenBytes } = row;
  const named = prefix === undefined ? null : { prefix, keyEncoding };
  const names =
    named === null
      ? { client: client || "(others)", user }
      : { prefix: displayPrefix(named) || "(others)" };
  const counts = { requests, reads, writes };
  const sizes = { bytes, read_bytes: readBytes, written_bytes: writtenBytes };
  return {
    row: { ...names, ...counts, read: formatSize(readBytes), written: formatSize(writtenBytes) },
    data: { ...(named === null ? { client, user } : prefixToJson(named)), ...counts, ...sizes },
    raw: Object.values({ ...names, ...counts, ...sizes }),
  };
}
