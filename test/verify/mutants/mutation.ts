/** A planted bug: a small change of the source that some test must notice. */
import { assert } from "../../../src/lib/assert.ts";

/** One text replacement. `from` must occur exactly once in the file. */
export interface Edit {
  readonly file: string;
  readonly from: string;
  readonly to: string;
}

/** A mutant's definition. The runner applies it only to a scratch copy of the source. */
export interface Mutation {
  /** The hazard and a name, as in `E1-vote-before-disk`. */
  readonly id: string;
  /** What it breaks, in one sentence. */
  readonly breaks: string;
  /** Usually one edit. A rule with two guards needs two edits to have a visible effect. */
  readonly edits: readonly Edit[];
  /** Tests that should detect the mutant, besides the Raft, storage and simulator tests. */
  readonly tests?: readonly string[];
}

/** The hazard, a row of HAZARDS.md: the part of the id before the first hyphen. */
export function hazardOf({ id }: Mutation): string {
  return id.slice(0, id.indexOf("-"));
}

/** The files that the mutation touches, each once. */
export function filesOf({ edits }: Mutation): readonly string[] {
  return [...new Set(edits.map(({ file }) => file))];
}

/** Applies the mutant's edits for `file`. Throws if an edit no longer matches the source. */
export function mutate({ id, edits }: Mutation, file: string, source: string): string {
  let text = source;
  for (const edit of edits.filter((each) => each.file === file)) {
    const parts = text.split(edit.from);
    assert(
      parts.length === 2,
      () => `${id} no longer applies: its text occurs ${parts.length - 1} times in ${file}`,
    );
    text = parts.join(edit.to);
  }
  return text;
}
