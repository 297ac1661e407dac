/** Compares the selected keys with their earlier state, and reports names that select nothing. */
import {
  distinctTargets,
  keysAt,
  type Send,
  type Step,
  stepsBetween,
  stepsOfChange,
  type Target,
} from "../../client/undo/undo.ts";
import { byteStringToText, textToByteString } from "../../lib/buffer.nodejs.ts";
import { CommandError, EXIT } from "../exit.ts";
import type { Selection } from "./command-line.ts";
import type { Source } from "./sources.ts";

/** What an undo compares. */
export interface Compared {
  readonly send: Send;
  readonly targets: readonly Target[];
  readonly source: Source;
  /** The current revision. An undo to it reverts this one. */
  readonly before: number;
}

interface CompareOptions {
  readonly change?: number;
  readonly diff?: boolean;
  readonly warn: (text: string) => void;
}

/** Each call reads the keys again, and yields the same steps. */
type ReadSteps = () => AsyncGenerator<Step, void>;

export function targetsOf({ prefixes, keys }: Selection): readonly Target[] {
  return distinctTargets([
    ...prefixes.map((prefix) => ({ prefix: textToByteString(prefix) })),
    ...keys.map((key) => ({ key: textToByteString(key) })),
  ]);
}

export async function compare(compared: Compared, options: CompareOptions): Promise<ReadSteps> {
  const { change } = options;
  if (change !== undefined) return compareChange(compared, { ...options, change });
  await warnOfEmptyTargets(compared, options);
  const { send, targets, source, before } = compared;
  const withCurrentValues = options.diff === true;
  return async function* () {
    for (const target of targets) {
      const current = keysAt(send, { ...target, revision: before });
      yield* stepsBetween(source.keys(target, source.revision), current, { withCurrentValues });
    }
  };
}

/** Otherwise a mistyped name would look like one whose keys are unchanged. */
async function warnOfEmptyTargets(
  { send, targets, source, before }: Compared,
  { warn }: CompareOptions,
): Promise<void> {
  for (const target of targets) {
    if ((await source.keys(target, source.revision).next()).done !== true) continue;
    if ((await keysAt(send, { ...target, revision: before }).next()).done !== true) continue;
    warn(`no key ${describe(target)}, now or at revision ${source.revision}`);
  }
}

/** The steps end with CommandError if the change has no key in any target. */
function compareChange(
  { send, targets, source, before }: Compared,
  { change, diff = false, warn }: CompareOptions & { readonly change: number },
): ReadSteps {
  const untouched = new Set(targets);
  return async function* () {
    for (const target of targets) {
      const states = {
        revision: change,
        before: source.keys(target, change - 1),
        after: source.keys(target, change),
        current: keysAt(send, { ...target, revision: before }),
      };
      const onKey = (): void => void untouched.delete(target);
      yield* stepsOfChange(states, { withCurrentValues: diff, onKey });
    }
    if (untouched.size === 0) return;
    const names = Array.from(untouched, describe).join(" or ");
    const text = `revision ${change} has changed no key that ${names}`;
    if (untouched.size === targets.length) {
      throw new CommandError(`${text}: quorate history lists the changes`, EXIT.no);
    }
    warn(text);
    untouched.clear();
  };
}

function describe(target: Target): string {
  const [verb, bytes] = "key" in target ? ["is named", target.key] : ["starts with", target.prefix];
  return `${verb} ${JSON.stringify(byteStringToText(bytes))}`;
}
