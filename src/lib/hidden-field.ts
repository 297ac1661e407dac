/**
 * Attaches a value to objects that this code does not own, such as sockets.
 *
 * V8's minor collections keep all values of a `WeakMap` alive. If a value refers to its key, both
 * survive until the next full collection. A property is freed together with its object.
 */
export class HiddenField<Owner extends object, Value> {
  private readonly key = Symbol("hidden field");

  get(owner: Owner): Value | undefined {
    return (owner as Record<symbol, Value>)[this.key];
  }

  set(owner: Owner, value: Value): void {
    (owner as Record<symbol, Value>)[this.key] = value;
  }
}
