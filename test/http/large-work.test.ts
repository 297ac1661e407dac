/** Large answers and bodies: made and read piece by piece, while others are served. */
import fc from "fast-check";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { LargeJson, PIECE_CHARS } from "../../src/http/json-pieces.ts";
import { LargeWork } from "../../src/http/large-work.ts";
import { JSON_OUTSIDE_BYTES_MAX } from "../../src/lib/json-outline.ts";
import { Turns } from "../../src/lib/turns.ts";
import type { Lab } from "../service/lab.ts";
import { failureIn, Site } from "./site.ts";

const KIB = 1024;
const MIB = 1024 * KIB;
/** One byte of these is six of JSON. */
const worst = (size: number) => "\u0001".repeat(size);

describe("JSON in pieces", () => {
  const piecesOf = (value: unknown) => [...new LargeJson(0, () => value).pieces()];

  test("is what JSON.stringify makes", () => {
    const long = fc.constantFrom("é", '"', "\u0001", "\u{1f600}", "x\u{1f600}").map((character) => {
      return character.repeat(20 * KIB);
    });
    const leaf = fc.oneof(fc.string({ unit: "binary" }), long, fc.integer(), fc.constant(null));
    const { value } = fc.letrec<{ value: unknown }>((tie) => ({
      value: fc.oneof(
        { depthSize: "small" },
        leaf,
        fc.array(tie("value")),
        fc.dictionary(fc.string(), fc.option(tie("value"), { nil: undefined })),
      ),
    }));
    fc.assert(
      fc.property(value, (given) => {
        expect(piecesOf([given]).join("")).toBe(JSON.stringify([given]));
      }),
    );
  });

  test("has no piece that is much larger than the others, whatever the characters", () => {
    const pieces = piecesOf({ items: [{ value: worst(MIB) }, { value: worst(MIB) }] });
    expect(pieces.length).toBeGreaterThan(40);
    for (const piece of pieces) expect(piece.length).toBeLessThan(2 * PIECE_CHARS);
  });
});

describe("large work", () => {
  /** Does so many steps of so many bytes, and tells of each. */
  function* steps(
    name: string,
    { count, bytes }: { count: number; bytes: number },
    done: string[],
  ) {
    for (let step = 1; step <= count; step++) {
      done.push(`${name}${step}`);
      yield bytes;
    }
    done.push(`${name} ended`);
  }

  test("goes on in the next turn, and each task has its share", async () => {
    const work = new LargeWork(new Turns(Date.now, Date.now));
    const done: string[] = [];
    work.run("a", steps("a", { count: 3, bytes: MIB }, done));
    work.run("b", steps("b", { count: 1, bytes: MIB }, done));
    const seen: string[] = [];
    for (let turn = 1; turn <= 5; turn++) {
      await new Promise(setImmediate);
      seen.push(done.splice(0).join());
    }
    expect(seen).toEqual(["a1", "b1", "a2", "b ended,a3", "a ended"]);
  });

  test("what is small shares a turn", async () => {
    const work = new LargeWork(new Turns(Date.now, Date.now));
    const done: string[] = [];
    for (const name of ["a", "b"]) work.run(name, steps(name, { count: 2, bytes: KIB }, done));
    await new Promise(setImmediate);
    expect(done).toEqual(["a1", "b1", "a2", "b2", "a ended", "b ended"]);
  });

  test("what has to wait keeps nobody else waiting", async () => {
    const work = new LargeWork(new Turns(Date.now, Date.now));
    const done: string[] = [];
    let goOn = () => {};
    const waiting = function* () {
      yield (run: () => void) => {
        goOn = run;
      };
      done.push("waited");
    };
    work.run("a", waiting());
    work.run("b", steps("b", { count: 1, bytes: KIB }, done));
    await new Promise(setImmediate);
    expect(done).toEqual(["b1", "b ended"]);
    goOn();
    await new Promise(setImmediate);
    expect(done).toEqual(["b1", "b ended", "waited"]);
  });
});

describe("over a network", () => {
  let site: Site;
  let lab: Lab;

  beforeAll(async () => {
    ({ site, lab } = await Site.alone());
    for (const name of ["a", "b"]) {
      const body = worst(MIB - KIB);
      const headers = { "content-type": "text/plain" };
      expect(
        (await site.ask(`/v1/kv/large/${name}`, { method: "PUT", headers, body })).status,
      ).toBe(201);
    }
  });

  afterAll(async () => {
    await site.close();
    await lab.close();
  });

  test.each([
    ["a list", "/v1/kv?prefix=large/", {}],
    [
      "a transaction",
      "/v1/txn",
      { method: "POST", body: { success: [{ get: { key: "large/a" } }] } } as const,
    ],
    [
      "a batch",
      "/v1/batch/get",
      { method: "POST", body: { keys: ["large/a", "large/b"] } } as const,
    ],
    ["a value", "/v1/kv/large/a", {}],
    ["a value as /keys tells it", "/keys/large/a", {}],
  ])("who asks for little is answered while %s is made", async (_what, path, question) => {
    const ended: string[] = [];
    const large = Array.from({ length: 4 }, async () => {
      const reply = await site.askOverTcp(path, question);
      ended.push("large");
      return reply;
    });
    const small = site.askOverTcp("/v1/kv/none").then(() => ended.push("small"));
    const replies = await Promise.all(large);
    await small;
    expect(ended[0]).toBe("small");
    for (const { status, text } of replies) {
      expect(status).toBe(200);
      expect(text).toContain(worst(KIB).replaceAll("\u0001", "\\u0001"));
      expect(() => JSON.parse(text) as unknown).not.toThrow();
    }
  });

  test("many answers that are no larger than a piece share no turn", async () => {
    await site.ask("/v1/kv/medium", { method: "PUT", body: { value: "v".repeat(200 * KIB) } });
    const perTurn: number[] = [];
    const pieces = vi.spyOn(LargeJson.prototype, "pieces").mockImplementation(function* () {
      if ((perTurn.at(-1) ?? 0) === 0) setImmediate(() => perTurn.push(0));
      perTurn.push((perTurn.pop() ?? 0) + 1);
      yield "v".repeat(200 * KIB);
    });
    const body = { success: [{ get: { key: "medium" } }] };
    const ask = () => site.ask("/v1/txn", { method: "POST", body });
    const replies = await Promise.all(Array.from({ length: 20 }, ask));
    pieces.mockRestore();
    expect(replies.map(({ status }) => status)).toEqual(replies.map(() => 200));
    expect(Math.max(...perTurn)).toBeLessThanOrEqual(2);
  });

  test("a HEAD has the headers, and no body", async () => {
    const reply = await site.askOverTcp("/v1/kv/large/a", { method: "HEAD" });
    expect([reply.status, reply.text]).toEqual([200, ""]);
    expect(reply.headers["etag"]).toBeDefined();
  });

  test("a body of very much beside its strings is refused before it is parsed", async () => {
    const headers = { "content-type": "application/json" };
    const body = `{"value":"x","ttl":1.${"0".repeat(JSON_OUTSIDE_BYTES_MAX)}}`;
    const reply = await site.ask("/v1/kv/a", { method: "PUT", headers, body });
    expect(failureIn(reply)).toMatchObject({ status: 400, code: "INVALID_JSON" });
    expect(reply.text).toMatch(/outside of strings/);
  });
});
