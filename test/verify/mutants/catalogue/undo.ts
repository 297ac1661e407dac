/** Planted bugs: undo and prefix quotas. */
import type { Mutation } from "../mutation.ts";

export const undo: readonly Mutation[] = [];
