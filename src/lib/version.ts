/** Compares versions, such as those of Quorate's releases. */

const VERSION = /^(\d+)\.(\d+)\.(\d+)/;

/** Ignores a suffix such as `-rc.1`. Text that is not a version precedes every release. */
export function isOlderVersion(version: string, other: string): boolean {
  const [own, others] = [numbersOf(version), numbersOf(other)];
  const differences = own.map((number, at) => number - (others[at] ?? 0));
  return (differences.find((difference) => difference !== 0) ?? 0) < 0;
}

function numbersOf(version: string): readonly number[] {
  return VERSION.exec(version)?.slice(1).map(Number) ?? [0, 0, 0];
}
