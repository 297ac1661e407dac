/**
 * Preloaded into a node. The wall clock alternates between a month ahead and a month behind on
 * every read. The monotonic clock is unaffected.
 */
const JUMP_MS = 30 * 24 * 3_600_000;

const RealDate = Date;
let direction = 1;
function now(): number {
  direction = -direction;
  return RealDate.now() + direction * JUMP_MS;
}

globalThis.Date = new Proxy(RealDate, {
  construct: (_target, args: []) =>
    new RealDate(...(args.length === 0 ? ([now()] as never) : args)),
  get: (target, name) => (name === "now" ? now : (Reflect.get(target, name) as unknown)),
});
