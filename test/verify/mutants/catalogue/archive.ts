/** Planted bugs: the log archive, its replay, and the times of revisions. */
import type { Mutation } from "../mutation.ts";

export const archive: readonly Mutation[] = [];
