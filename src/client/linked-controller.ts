/**
 * Replaces `AbortSignal.any`. On Node.js 22, each call of that keeps some memory for as long as any
 * of its sources lives.
 */

/** The controllers of a source share one listener, because Node.js warns about more than ten. */
const linked = new WeakMap<AbortSignal, Set<LinkedController>>();

function abortLinked(this: AbortSignal): void {
  for (const controller of linked.get(this) ?? []) controller.abort(this.reason);
}

/** Also aborts when one of its sources does. They refer to it until it is aborted or unlinked. */
export class LinkedController extends AbortController {
  readonly #sources: readonly AbortSignal[];

  constructor(...sources: readonly (AbortSignal | undefined)[]) {
    super();
    this.#sources = sources.filter((source) => source !== undefined);
    for (const source of this.#sources) {
      linked.set(source, (linked.get(source) ?? new Set<LinkedController>()).add(this));
      source.addEventListener("abort", abortLinked);
    }
    const aborted = this.#sources.find((source) => source.aborted);
    if (aborted !== undefined) this.abort(aborted.reason);
  }

  override abort(reason?: unknown): void {
    this.unlink();
    super.abort(reason);
  }

  unlink(): void {
    for (const source of this.#sources) {
      const controllers = linked.get(source);
      controllers?.delete(this);
      if (controllers?.size === 0) source.removeEventListener("abort", abortLinked);
    }
  }
}
