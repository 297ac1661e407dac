/**
 * A long transaction has no idempotency key. If its response is lost, `push`, `copy` and `undo`
 * find out what happened, or say that they cannot tell.
 */
import { pipeline } from "node:stream/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { QuorateClient } from "../../src/client/index.ts";
import { respond, serve } from "../client/scripted-node.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { CliFixture } from "./fixture.ts";
import { jsonLines, keysOf, post, revisionOf, setKeys, writeFiles } from "./folders/files.ts";

const COUNT = 200;
let cli: CliFixture;
let prefixes = 0;

beforeAll(async () => {
  cli = await CliFixture.start();
  await setKeys(cli, "source/", many("new"));
});
afterAll(() => cli.end());

function many(value: string | null) {
  return Object.fromEntries(Array.from({ length: COUNT }, (_, at) => [`k${at}`, value]));
}

/**
 * Each of `faults` handles one long transaction that writes. It gets a function that forwards it,
 * and may return a status and a body to respond with. Otherwise the connection is reset.
 */
async function proxyWith(faults, isCut = () => false) {
  const sent = [];
  const handle = async (response, body: string) => {
    const { method, url: path, headers } = response.req;
    const forward = () => {
      const { "content-length": _, ...others } = headers;
      return fetch(cli.endpoints + path, { method, headers: others, body: body || undefined });
    };
    if (isCut()) return response.destroy();
    const { success = [] } = path === "/v1/txn" ? JSON.parse(body) : {};
    const isLongWrite = success.length > 128 && success[0].get === undefined;
    const fault = isLongWrite ? faults[sent.push(headers) - 1] : undefined;
    if (fault !== undefined) {
      const refusal = await fault(forward);
      return Array.isArray(refusal)
        ? respond(response, refusal[1], refusal[0])
        : response.destroy();
    }
    const result = await forward();
    response.writeHead(result.status, Object.fromEntries(result.headers));
    await pipeline(result.body, response);
  };
  const url = await serve((response, body) => void handle(response, body).catch(() => {}));
  return { url, sent };
}

/** Each prepares a command that turns `old` into `wanted`, under a prefix. */
const COMMANDS = {
  async push(prefix: string) {
    return {
      old: {},
      wanted: many("new"),
      args: ["push", writeFiles(temporaryFolder(), many("new")), prefix],
    };
  },
  async copy(prefix: string) {
    await setKeys(cli, prefix, many("old"));
    return { old: many("old"), wanted: many("new"), args: ["copy", "source/", prefix] };
  },
  async undo(prefix: string) {
    const change = await setKeys(cli, prefix, many("old"));
    return { old: many("old"), wanted: {}, args: ["undo", prefix, "--change", `${change}`] };
  },
};

describe.for(["push", "copy", "undo"])("%s", (name) => {
  async function prepare() {
    const prefix = `p${++prefixes}/`;
    const { args, ...states } = await COMMANDS[name](prefix);
    const before = await revisionOf(cli);
    const run = async (faults, isCut?, more = []) => {
      const { url, sent } = await proxyWith(faults, isCut);
      const result = await cli.call([...args, "--yes", "-e", url, ...more]);
      const { undo, revert = undo } = jsonLines(result.stdout).at(-1) ?? {};
      return { ...result, sent, undo: revert, keys: await keysOf(cli, prefix) };
    };
    return { ...states, prefix, before, run };
  }

  test("an applied transaction is found, and is not sent again", async () => {
    const { wanted, before, run } = await prepare();
    const fault = async (forward) => {
      await setKeys(cli, "other/", { a: "1" });
      await forward();
      await setKeys(cli, "other/", { a: "2" });
    };
    const { code, sent, undo, keys } = await run([fault]);
    expect([code, sent.length, keys]).toEqual([0, 1, wanted]);
    expect(sent[0]).not.toHaveProperty("idempotency-key");
    expect(undo).toContain(`--change ${before + 2} `);
  });

  test("it is found even if a colleague has reverted all of it", async () => {
    const { old, prefix, before, run } = await prepare();
    const revert = () => setKeys(cli, prefix, { ...many(null), ...old });
    const { code, undo, keys } = await run([(forward) => forward().then(revert)]);
    expect([code, keys]).toEqual([0, old]);
    expect(undo).toContain(`--change ${before + 1} `);
  });

  test("a transaction that was lost or refused for now is sent again", async () => {
    const { wanted, before, run } = await prepare();
    const busy = { code: "OVERLOADED", error: "busy", outcome: "not_applied", retryable: true };
    const { code, sent, keys } = await run([
      () => {},
      () => [503, busy],
      () => [502, ""],
      () => {},
    ]);
    expect([code, sent.length, keys, await revisionOf(cli)]).toEqual([0, 5, wanted, before + 1]);
  });

  test("a late first copy is not taken for a conflict", async () => {
    const { wanted, before, run } = await prepare();
    let forwardFirst;
    const second = async (forward) => {
      await forwardFirst();
      return [200, await (await forward()).json()];
    };
    const { code, undo, keys } = await run([(forward) => void (forwardFirst = forward), second]);
    expect([code, keys, await revisionOf(cli)]).toEqual([0, wanted, before + 1]);
    expect(undo).toContain(`--change ${before + 1} `);
  });

  test("a colleague's write to the same keys is not taken for its own", async () => {
    const { prefix, before, run } = await prepare();
    const { code, keys } = await run([() => setKeys(cli, prefix, many("theirs"))]);
    expect([code, keys]).toEqual([name === "undo" ? 6 : 1, many("theirs")]);
    expect(await revisionOf(cli)).toBe(before + 1);
  });

  test("nor is one that makes the same changes and one more", async () => {
    const { wanted, prefix, before, run } = await prepare();
    const theirs = { ...many(null), ...wanted, extra: "theirs" };
    const { code, undo } = await run([() => setKeys(cli, prefix, theirs)]);
    // An undo finds its keys in their earlier state.
    expect([code, undo ?? null]).toEqual([name === "undo" ? 0 : 1, null]);
    expect(await revisionOf(cli)).toBe(before + 1);
  });

  test.for(["cut", "compacted", "lost again", "refused"])("it exits with 4 if %s", async (why) => {
    const { run } = await prepare();
    let isCut = false;
    const compact = async () => {
      const revision = await setKeys(cli, "other/", { a: "3" });
      await post(cli, "/v1/admin/compact", {
        revision: await setKeys(cli, "other/", { a: `${revision}` }),
      });
    };
    const full = { code: "NO_SPACE", error: "full", outcome: "not_applied" };
    const faults = {
      cut: [(forward) => forward().then(() => void (isCut = true))],
      compacted: [(forward) => forward().then(compact)],
      "lost again": Array(100).fill(() => {}),
      refused: [() => {}, () => [507, full]],
    };
    const { code, stderr } = await run(faults[why], () => isCut, ["--timeout", "4s"]);
    expect([code, stderr]).toEqual([4, expect.stringContaining("may have been applied")]);
    expect(stderr).toContain("which also reverts later writes");
    expect(stderr).not.toMatch(/nothing was|not applied/);
  });

  test.for([
    ["INVALID_PARAM", '"compare" in the body is invalid: it has 200 parts, but the maximum is 128'],
    ["INVALID_JSON", "the body cannot be read as JSON: it has more than 10000 parts"],
    [
      "INVALID_JSON",
      "the body cannot be read as JSON: more than 262144 bytes are outside of strings",
    ],
  ])("an older node's refusal names --no-atomic: %s, %s", async ([code, error]) => {
    const { old, run } = await prepare();
    const result = await run([() => [400, { code, error, outcome: "not_applied" }]]);
    expect([result.code, result.keys]).toEqual([3, old]);
    expect(result.stderr).toContain("upgrade it, or add --no-atomic");
  });
});

test("a proxy's refusal of a long transaction names --no-atomic", async () => {
  const { url } = await proxyWith([() => [413, "too large"]]);
  const { code, stderr } = await cli.call(["copy", "source/", "refused/", "--yes", "-e", url]);
  expect([code, stderr]).toEqual([3, expect.stringContaining("or add --no-atomic")]);
});

test("the client and `quorate txn` send a long transaction once, without a key", async () => {
  const success = Object.keys(many("")).map((key) => ({ increment: { key: `once/${key}` } }));
  const lose = (forward) => forward().then(() => {});
  const { url, sent } = await proxyWith([lose, lose]);
  await using client = new QuorateClient({ endpoints: [url], timeoutMs: 60_000 });
  await expect(client.txn({ success })).rejects.toMatchObject({ outcome: "unknown" });
  const { code } = await cli.run(["txn", "-e", url], { input: JSON.stringify({ success }) });
  expect([code, sent.length, await keysOf(cli, "once/")]).toEqual([4, 2, many("2")]);
  expect((await client.txn({ success })).results).toHaveLength(COUNT);
});
