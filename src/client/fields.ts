/** Checks the names in an object that a program passes, so that no field is dropped in silence. */

/** Maps the name of a field to what a program should write instead. */
export type Advice = Readonly<Record<string, string>>;

/** An object that the client has returned, and that a program may pass back. */
export interface OwnObject {
  /** The fields by which the object is recognized. */
  readonly marks: readonly string[];
  /** Its fields that are accepted although the method does not use them. */
  readonly unused: readonly string[];
}

interface Rules {
  /** Advice for unknown names that programs are likely to use. */
  readonly advice?: Advice;
  /** The remedy for each field that must not be undefined, because it is a condition. */
  readonly conditions?: Advice;
  readonly ownObject?: OwnObject;
}

/** The fields that one kind of argument may have. */
export class Fields {
  readonly #names: ReadonlySet<string>;
  readonly #advice: ReadonlyMap<string, string>;
  readonly #conditions: readonly (readonly [string, string])[];
  readonly #ownObject: OwnObject | undefined;

  constructor(names: readonly string[], { advice = {}, conditions = {}, ownObject }: Rules = {}) {
    this.#names = new Set([...Object.keys(conditions), ...names]);
    this.#advice = new Map(Object.entries(advice));
    this.#conditions = Object.entries(conditions);
    this.#ownObject = ownObject;
  }

  /**
   * Throws TypeError for an unknown field or an undefined condition. An unknown field is refused
   * even if it is undefined, so that a misspelled name fails at once, and not only with some data.
   */
  check(argument: string, object: object): void {
    for (const name of Object.keys(object)) {
      if (this.#names.has(name) || this.#isUnusedFieldOf(object, name)) continue;
      throw new TypeError(`unknown field "${name}" in ${argument}: ${this.#adviceFor(name)}`);
    }
    for (const [name, remedy] of this.#conditions) {
      if (name in object && Reflect.get(object, name) === undefined) {
        throw new TypeError(`the condition ${name} is undefined: ${remedy}, or leave it out`);
      }
    }
  }

  #isUnusedFieldOf(object: object, name: string): boolean {
    if (this.#ownObject === undefined) return false;
    const { marks, unused } = this.#ownObject;
    return unused.includes(name) && marks.every((mark) => mark in object);
  }

  #adviceFor(name: string): string {
    const advice = this.#advice.get(name);
    if (advice !== undefined) return `use ${advice}`;
    if (this.#names.size === 0) return "this method has no options";
    return `the valid fields are ${[...this.#names].join(", ")}`;
  }
}
