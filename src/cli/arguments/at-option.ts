/** The `--at` option of reads. */
import { Option } from "commander";
import { warn } from "../session.ts";
import { readTime } from "./times.ts";

const FRACTION = /(?:[:@]\d+|t\d{6})[.,]\d*[1-9]/i;
const WHOLE_SECOND =
  "--at ignores the fraction, and includes all writes of that second: " +
  "quorate history shows their revisions";

export function atOption(): Option {
  return new Option("--at <time>", "read at this time, such as 14:05, or 10m for 10 minutes ago")
    .argParser((text): Date => {
      const time = readTime(text);
      if (FRACTION.test(text)) warn(WHOLE_SECOND);
      return time;
    })
    .conflicts("revision");
}
