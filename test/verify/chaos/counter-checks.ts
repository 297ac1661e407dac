/** Checks that each increment with an Idempotency-Key is applied once, however often it is sent. */
import { realTimeViolations, type Interval } from "./workload.ts";

/** An increment by one, including all its retries under one Idempotency-Key. */
export interface Increment extends Interval {
  readonly name: string;
  readonly counter: string;
  /** The counter's new value; null if the client gave up with an unknown outcome. */
  readonly value: number | null;
  /** The response to a deliberate repeat of the request; null if there was none. */
  readonly again: { readonly value: number; readonly isReplayed: boolean } | null;
}

/** Describes every violation. `finals` holds the final value of each counter. */
export function counterProblems(
  counts: readonly Increment[],
  finals: ReadonlyMap<string, number>,
): readonly string[] {
  return [...finals].flatMap(([counter, final]) => {
    const own = counts.filter((count) => count.counter === counter);
    const finished = own.flatMap((count) =>
      count.value === null ? [] : [{ ...count, value: count.value }],
    );
    const problems = [...duplicateValues(finished), ...finished.flatMap(repeatProblems)];
    const [least, most] = [finished.length, own.length];
    if (final < least || final > most) {
      problems.push(
        `${counter} is ${final} after ${least} increments, and ${most - least} unknown`,
      );
    }
    for (const { name, value } of finished) {
      if (value < 1 || value > final) problems.push(`${name} counted ${value} of ${final}`);
    }
    for (const [later, earlier] of realTimeViolations(finished, ({ value }) => value)) {
      problems.push(
        `${later.name} counted ${later.value} after ${earlier.name} had counted ${earlier.value}`,
      );
    }
    return problems;
  });
}

function duplicateValues(
  finished: readonly { readonly name: string; readonly value: number }[],
): string[] {
  const names = new Map<number, string>();
  return finished.flatMap(({ name, value }) => {
    const other = names.get(value);
    names.set(value, name);
    return other === undefined ? [] : [`${other} and ${name} both counted ${value}`];
  });
}

function repeatProblems({ name, value, again }: Increment): string[] {
  if (again === null || (again.value === value && again.isReplayed)) return [];
  const how = again.isReplayed ? "replayed" : "done again";
  return [`${name} counted ${value}, and was ${how} as ${again.value}`];
}
