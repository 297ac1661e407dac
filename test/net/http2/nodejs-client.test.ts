/** The transport against the HTTP/2 client of Node.js, in memory and with seeded inputs. */
import { once } from "node:events";
import { type ClientHttp2Session, connect, constants, type Settings } from "node:http2";
import { Duplex } from "node:stream";
import { buffer } from "node:stream/consumers";
import { expect, test } from "vitest";
import { eventually } from "../../support/until.ts";
import { Prng } from "../../support/prng.ts";
import { Echo } from "./echo.ts";

const SEED = process.env["PROPERTY_SEED"] ?? "1";

function* piecesOf(bytes: Buffer, random: Prng): Generator<Buffer> {
  for (let at = 0; at < bytes.length; ) {
    const end = at + random.between(1, random.pick([2, 20, 2_000, 40_000]));
    yield bytes.subarray(at, end);
    at = end;
  }
}

/** A session whose bytes are split at random in both directions. */
function open(random: Prng, settings: Settings) {
  const sent: Buffer[] = [];
  const flush = () => {
    for (const piece of piecesOf(echo.output(), random)) socket.push(piece);
  };
  const echo = new Echo(() => setImmediate(flush));
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      const copy = Buffer.from(chunk);
      sent.push(copy);
      for (const piece of piecesOf(copy, random)) echo.connection.receive(piece);
      setImmediate(done);
    },
  });
  const paddingStrategy = random.pick([0, constants.PADDING_STRATEGY_ALIGNED]);
  const maxDeflateDynamicTableSize = random.pick([0, 200, 4_096]);
  const options = { settings, paddingStrategy, maxDeflateDynamicTableSize };
  const session = connect("http://localhost", { ...options, createConnection: () => socket });
  return { session, echo, sent };
}

/** Mostly letters, so that the client uses Huffman coding, mixed with all other allowed bytes. */
function textOf(random: Prng, length: number): string {
  const next = () => (random.chance(92) ? random.between(97, 101) : random.between(32, 255));
  const codes = Array.from({ length }, next).filter((code) => code !== 127);
  return `a${String.fromCharCode(...codes)}a`;
}

async function expectEcho(session: ClientHttp2Session, random: Prng, bytesMax: number) {
  const own = {
    "x-same": "for every request",
    [`x-${random.below(5)}`]: textOf(random, random.below(Math.min(bytesMax, 5_000))),
  };
  const body = Buffer.alloc(random.below(bytesMax), textOf(random, 97), "latin1");
  const stream = session.request({ ":method": "POST", ":path": "/echo", ...own });
  for (const piece of piecesOf(body, random)) stream.write(piece);
  stream.end();
  if (random.chance(10)) {
    return void stream.once("response", () => stream.resume().close(constants.NGHTTP2_CANCEL));
  }
  const [[head], [trailers], echoed] = await Promise.all([
    once(stream, "response"),
    once(stream, "trailers"),
    buffer(stream),
  ]);
  expect(head).toMatchObject({ ":status": 200, ...own });
  expect(trailers["x-length"]).toBe(String(body.length));
  expect(echoed.equals(body)).toBe(true);
}

test("concurrent requests are echoed intact with any settings and input splits", async () => {
  for (let round = 0; round < 12; round++) {
    const random = new Prng(`${SEED}/${round}`);
    const { session, echo } = open(random, {
      initialWindowSize: random.pick([3_000, 65_535, 1_000_000]),
      headerTableSize: random.pick([0, 100, 4_096]),
    });
    await once(session, "localSettings");
    const sizes = Array.from({ length: 8 }, () => random.pick([10, 1_000, 150_000]));
    await Promise.all(sizes.map((size) => expectEcho(session, random, size)));
    echo.connection.shutDown();
    await eventually(() => expect(session.destroyed).toBe(true));
    echo.connection.destroy();
    expect(echo.pending.size).toBe(0);
  }
});

test("splitting the input at any position does not change the result", async () => {
  for (let round = 0; round < 3; round++) {
    const random = new Prng(`${SEED}/split/${round}`);
    const { session, echo, sent } = open(random, {});
    await Promise.all([1, 2, 3, 4].map(() => expectEcho(session, random, 100)));
    session.destroy();
    const input = Buffer.concat(sent);
    const replay = (pieces: readonly Uint8Array[]) => {
      const again = new Echo();
      for (const piece of pieces) again.connection.receive(piece);
      return { requests: again.requests, output: again.output().toString("hex") };
    };
    const whole = replay([input]);
    expect(whole.requests).toEqual(echo.requests);
    expect(whole.requests.length).toBeGreaterThan(0);
    expect(replay([...input].map((byte) => Uint8Array.of(byte)))).toEqual(whole);
    for (let at = 1; at < input.length; at++) {
      expect(replay([input.subarray(0, at), input.subarray(at)]), `at ${at}`).toEqual(whole);
    }
  }
});
