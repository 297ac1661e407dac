/** Measures CPU contention, so that a run can adapt its timing to a busy machine. */
import { readFileSync } from "node:fs";

interface Used {
  readonly workedNs: number;
  readonly waitedNs: number;
}

/** The CPU share of this process, which stands in for that of the nodes. */
export class CpuShare {
  readonly #before = read();

  /**
   * The fraction of its runnable time since construction that the process spent on a CPU. It is 1
   * on an idle machine, or if the system has no statistics. Requests slow down by about the
   * inverse.
   */
  get now(): number {
    const { workedNs, waitedNs } = read();
    const worked = workedNs - this.#before.workedNs;
    const waited = waitedNs - this.#before.waitedNs;
    return worked > 0 ? worked / (worked + waited) : 1;
  }
}

/** Reads Linux's scheduler statistics for the main thread. */
function read(): Used {
  try {
    const [workedNs = 0, waitedNs = 0] = readFileSync("/proc/self/schedstat", "utf8")
      .split(" ")
      .map(Number);
    return { workedNs, waitedNs };
  } catch {
    return { workedNs: 0, waitedNs: 0 };
  }
}
