/** Notes which fields of a server's responses are not zero. */
import type { DescMessage, DescMethod, JsonObject } from "@bufbuild/protobuf";
import type { Call, Transport } from "./transports.ts";

interface StepOptions extends Partial<Omit<Call, "method" | "requests">> {
  /** Tells apart several steps with one method. */
  readonly label?: string;
}

const ZEROS: readonly unknown[] = [undefined, null, false, 0, "0", ""];

export class Survey {
  /**
   * For each step, the paths of the fields that are set, separated by spaces. A stream has an entry
   * for each run of responses with the same fields, because servers split their data differently.
   */
  readonly steps: Record<string, string> = {};
  /** The fields that any response has set, as in `KeyValue.lease`. */
  readonly fields = new Set<string>();
  readonly #transport: Transport;
  readonly #url: string;

  constructor(transport: Transport, url: string) {
    this.#transport = transport;
    this.#url = url;
  }

  /** Resolves to the last response. A step replaces an earlier one with the same name. */
  async step(
    method: DescMethod,
    request: JsonObject | JsonObject[] = {},
    { label, ...options }: StepOptions = {},
  ): Promise<JsonObject | undefined> {
    const requests = [request].flat();
    const responses = await this.#transport({ url: this.#url, method, requests, ...options });
    const name = label === undefined ? method.name : `${method.name} ${label}`;
    const runs = responses
      .map((response) => [...new Set(this.#pathsIn(method.output, response))].toSorted().join(" "))
      .filter((paths, at, all) => paths !== all[at - 1]);
    for (const [at, paths] of runs.entries()) this.steps[`${name} #${at + 1}`] = paths;
    return responses.at(-1);
  }

  *#pathsIn(schema: DescMessage, message: JsonObject): Generator<string, void> {
    for (const field of schema.fields) {
      for (const value of [message[field.name]].flat()) {
        if (ZEROS.includes(value)) continue;
        this.fields.add(`${schema.name}.${field.name}`);
        yield field.name;
        if (field.message === undefined) continue;
        for (const path of this.#pathsIn(field.message, value as JsonObject)) {
          yield `${field.name}.${path}`;
        }
      }
    }
  }
}
