/** The behavior that a new front end inherits from the service. See line-server.ts. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Gate } from "../../src/service/gate.ts";
import { eventually } from "../support/until.ts";
import { Lab, type LabNode } from "./lab.ts";
import { LineServer } from "./line-server.ts";

const DEFAULTS = { timeoutMs: 30_000, mayForward: true };
let lab: Lab;
const closers: (() => void)[] = [];

beforeAll(async () => {
  lab = await Lab.start(["n1", "n2", "n3"]);
});

afterEach(() => {
  for (const close of closers.splice(0)) close();
  lab.heal();
});

afterAll(async () => {
  await lab.close();
});

/** Serves a node, or null for one that has not started. `ask` sends a line. */
async function serve(node: LabNode | null, options = DEFAULTS) {
  const gate = new Gate();
  if (node !== null) gate.serve(node.service);
  const server = new LineServer(gate, options);
  const socket = connect(await server.listen(), "127.0.0.1");
  const answers = createInterface(socket);
  closers.push(
    () => socket.destroy(),
    () => server.close(),
  );
  const ask = async (line: string): Promise<string> => {
    const answer = once(answers, "line");
    socket.write(`${line}\n`);
    const [text] = await answer;
    return String(text);
  };
  return { gate, ask };
}

test("a write on one node is readable on every node", async () => {
  await lab.leader();
  const [first, ...others] = await Promise.all(lab.nodes.map((node) => serve(node)));
  expect(await first?.ask("GET color")).toBe("NONE");
  expect(await first?.ask("SET color dark blue")).toBe("OK 2");
  for (const { ask } of others) expect(await ask("GET color")).toBe("VALUE dark blue");
});

test("a follower redirects to the leader if forwarding is off", async () => {
  const { id } = await lab.leader();
  const { ask } = await serve(await lab.follower(), { ...DEFAULTS, mayForward: false });
  expect(await ask("SET color blue")).toBe(`ASK http://${id}.test:4001`);
  expect(await ask("GET color")).toBe(`ASK http://${id}.test:4001`);
});

test("errors have a code, a message and the outcome not_applied", async () => {
  const { ask } = await serve(await lab.leader());
  expect(await ask("SET")).toMatch(/^ERROR INVALID_KEY not_applied: a key has 1 to 4096 bytes/);
  expect(await ask(`SET ${"k".repeat(4097)} v`)).toMatch(/^ERROR KEY_TOO_LONG not_applied: /);
  expect(await ask(`SET k ${"v".repeat(1024 * 1024 + 1)}`)).toMatch(/^ERROR VALUE_TOO_LARGE not_/);
  expect(await ask("DROP all")).toMatch(/^ERROR INVALID_REQUEST not_applied: send GET key/);
});

test("a node without a leader fails requests with NO_LEADER, and is not ready", async () => {
  const node = await lab.follower();
  const { ask } = await serve(node, { ...DEFAULTS, timeoutMs: 200 });
  expect(await ask("READY")).toBe("YES");
  lab.cut(node.id);
  await eventually(async () => expect(await ask("READY")).toBe("NO leader"));
  expect(await ask("GET color")).toMatch(/^ERROR NO_LEADER not_applied: /);
  expect(await ask("SET color blue")).toMatch(/^ERROR NO_LEADER not_applied: /);
});

test("a starting or stopping node rejects requests", async () => {
  const { gate, ask } = await serve(null);
  expect(await ask("GET color")).toBe("ERROR NOT_READY not_applied: this node is starting");
  expect(await ask("READY")).toBe("NO started");
  gate.serve((await lab.leader()).service);
  expect(await ask("READY")).toBe("YES");
  gate.stop();
  expect(await ask("SET color blue")).toMatch(/^ERROR SHUTTING_DOWN not_applied: /);
});

test("the example server has at most 100 lines, and imports only service, request and keys", () => {
  const source = readFileSync(join(import.meta.dirname, "line-server.ts"), "utf8");
  const imported = [...source.matchAll(/from "\.\.\/\.\.\/src\/(.*)\.ts"/g)].map(
    ([, name]) => name,
  );
  expect(source.split("\n").length).toBeLessThanOrEqual(101);
  expect(
    imported.filter((name) => !/^(service\/|net\/request\/|core\/kv\/mvcc\/key$)/.test(name ?? "")),
  ).toEqual([]);
});
