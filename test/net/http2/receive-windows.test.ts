/** Enlarged initial flow-control windows, and their memory budget. */
import { expect, onTestFinished, test } from "vitest";
import { once } from "node:events";
import { Flag, FrameType, Setting, WINDOW_BYTES } from "../../../src/net/http2/protocol.ts";
import { WIDE_WINDOW_BYTES, WindowBudget } from "../../../src/net/http2/receive-windows.ts";
import { startEtcdSite } from "../../etcd/api/etcd-site.ts";
import { cancel, data, errorsIn, type Frame, headers, type ReadFrame, Wire } from "./wire.ts";

const MIB = 1024 * 1024;
const ACK: Frame = { type: FrameType.settings, flags: Flag.ack };
const FRAME = Buffer.alloc(16_384);

function connect(windowBudget: WindowBudget): Wire {
  const wire = new Wire({}, () => {}, { windowBudget });
  wire.send(ACK);
  return wire;
}

function upload(id: number, bytes: number): Frame[] {
  return [headers(id), ...Array<Frame>(bytes / FRAME.length).fill(data(id, FRAME))];
}

/** The initial windows that these frames announce. */
function windowsIn(frames: readonly ReadFrame[]): number[] {
  return frames
    .filter(({ type }) => type === FrameType.settings)
    .flatMap(({ payload }) => {
      const offsets = Array.from({ length: payload.length / 6 }, (_, at) => 6 * at);
      return offsets
        .filter((at) => payload.readUInt16BE(at) === Setting.initialWindowSize)
        .map((at) => payload.readUInt32BE(at + 2));
    });
}

function acceptLarge(wire: Wire, id: number): number[] {
  wire.send(headers(id));
  wire.streams.at(-1)?.openWindow(100_000);
  return windowsIn(wire.exchange());
}

test("the initial window fits etcd's largest put", async () => {
  const site = await startEtcdSite();
  onTestFinished(() => site.close());
  const session = site.session();
  const [settings] = await once(session, "remoteSettings");
  session.destroy();
  expect(settings.initialWindowSize).toBeGreaterThan(2 * MIB);
});

test("half of the window budget is reserved for connections with large requests", () => {
  const budget = new WindowBudget(10 * MIB);
  const [first, second, third] = [connect(budget), connect(budget), connect(budget)];
  const greetings = [first, second, third].map(({ initialFrames }) => windowsIn(initialFrames));
  expect(greetings).toEqual([[WIDE_WINDOW_BYTES], [], []]);
  expect([acceptLarge(second, 1), acceptLarge(third, 1)]).toEqual([[WIDE_WINDOW_BYTES], []]);
  expect(errorsIn(third.exchange(...upload(3, MIB / 2)))[0]).toBe("reset 3: 3");
  expect(errorsIn(second.exchange(...upload(3, MIB / 2)))).toEqual([]);
  second.connection.destroy();
  expect(acceptLarge(third, 5)).toEqual([WIDE_WINDOW_BYTES]);
});

test("an idle connection loses its large initial window only if the budget is used up", () => {
  const budget = new WindowBudget(10 * MIB);
  const idle = connect(budget);
  idle.advance(10);
  expect(windowsIn(idle.exchange())).toEqual([]);
  acceptLarge(connect(budget), 1);
  idle.advance(3);
  expect([windowsIn(idle.exchange()), budget.free]).toEqual([[WINDOW_BYTES], 0]);
  idle.send(ACK);
  idle.advance(2);
  expect(budget.free).toBe(1);
});

test("the initial window shrinks while requests wait for memory, and then grows again", () => {
  const budget = new WindowBudget(5 * MIB);
  const wire = connect(budget);
  const output = wire.exchange(...upload(1, MIB), ...upload(3, MIB), ACK);
  expect([windowsIn(output), errorsIn(output)]).toEqual([[WINDOW_BYTES], []]);
  wire.streams[0]?.openWindow(1_000);
  const [update] = wire.exchange();
  expect(WINDOW_BYTES - MIB + (update?.payload.readUInt32BE() ?? 0)).toBe(WINDOW_BYTES);
  wire.advance(2);
  expect(budget.free).toBe(0);
  wire.send(cancel(3));
  wire.advance(2);
  expect(acceptLarge(wire, 5)).toEqual([WIDE_WINDOW_BYTES]);
});

test("a client that ignores the smaller window cannot send without limit", () => {
  const wire = connect(new WindowBudget(5 * MIB));
  for (let id = 1; id < 40; id += 2) wire.exchange(...upload(id, MIB));
  expect(wire.streams.length - wire.closedCount).toBeLessThanOrEqual(7);
});
