/** Complete servers in the test's own process, so that a fault can reach into one of them. */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Command } from "commander";
import { pino } from "pino";
import { QuorateClient } from "../../../src/client/index.ts";
import { addSettings, resolveConfig } from "../../../src/server/config/config.ts";
import { serve } from "../../../src/server/serve.ts";
import { call } from "../../support/client.ts";
import { PeerProxy } from "../../support/peer-proxy.ts";
import { freePorts } from "../../support/ports.ts";
import { eventually, until } from "../../support/until.ts";

/** How much a leader sends without an acknowledgement. The default takes long to fill. */
export const WINDOW_BYTES = 64 * 1024;
const HOST = "127.0.0.1";
const members = new Set<Server>();

/** Routes each write to a data directory through its server's `onWrite`. Returns the undo. */
export function interceptWrites() {
  const { writev } = fs;
  fs.writev = (fd, ...rest) => {
    const { ino } = fs.fstatSync(fd);
    const owner = [...members].find((each) => each.onWrite !== null && each.hasFile(ino));
    const write = () => writev(fd, ...rest);
    if (owner === undefined) write();
    else owner.onWrite({ write, fail: rest.at(-1) });
  };
  syncBuiltinESMExports();
  return () => {
    fs.writev = writev;
    syncBuiltinESMExports();
  };
}

export class Server {
  readonly directory = fs.mkdtempSync(join(tmpdir(), "quorate-behind-"));
  readonly name;
  readonly url;
  readonly proxy;
  peerUrl = "";
  parts;
  onWrite = null;
  #running;

  constructor(name, clientPort, peerPort) {
    this.name = name;
    this.url = `http://${HOST}:${clientPort}`;
    this.proxy = new PeerProxy(peerPort);
  }

  get node() {
    return this.parts.opened.node;
  }

  hasFile(inode) {
    const inodeOf = (name) => fs.statSync(join(this.directory, name), { throwIfNoEntry: false });
    return fs.readdirSync(this.directory).some((name) => inodeOf(name)?.ino === inode);
  }

  async start(founders, settings) {
    const flags = Object.entries({
      name: this.name,
      "data-dir": this.directory,
      "client-listen": new URL(this.url).host,
      "peer-listen": `${HOST}:${this.proxy.target}`,
      "peer-url": this.peerUrl,
      "initial-cluster": founders.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(),
      // The longest election timeout that leaves all other timeouts at their defaults.
      "election-ms": 1_000,
      "disk-quota-bytes": 2 ** 28,
      ...settings,
    }).map(([flag, value]) => `--${flag}=${String(value)}`);
    members.add(this);
    this.#running = await serve({
      config: resolveConfig(addSettings(new Command()).parse(flags, { from: "user" })),
      log: pino({ level: "fatal" }),
      signal: new AbortController().signal,
    });
    this.parts = this.#running.parts;
    const { options } = this.parts.opened.raft.core;
    options.window.bytes = WINDOW_BYTES;
    options.appendBytesMax = WINDOW_BYTES;
    await until(`${this.name} is ready`, async () => (await fetch(`${this.url}/readyz`)).ok);
  }

  async stop() {
    // A stopped server has removed its lock, and expects the process to exit.
    this.parts.disk.lock.lost = () => null;
    await this.#running.stop();
    members.delete(this);
    this.proxy.close();
    await this.parts.disk.close();
    fs.rmSync(this.directory, { recursive: true, force: true });
  }
}

/**
 * Starts three voters, and a learner if that is the `role`. Returns the member with that role as
 * `victim`, and a client of the others. `defer` registers cleanups, which must run in reverse.
 */
export async function startServers(role, settings, defer) {
  const all = [];
  for (const name of ["n1", "n2", "n3", ...(role === "learner" ? ["n4"] : [])]) {
    const [client, peer, proxy] = await freePorts(3);
    const server = new Server(name, client, peer);
    server.peerUrl = `http://${HOST}:${await server.proxy.listen(proxy)}`;
    all.push(server);
  }
  await Promise.all(all.map((server) => server.start(all, settings)));
  defer(() => Promise.all(all.map((server) => server.stop())));
  const leads = ({ node }) => node.status().role === "leader";
  const leader = await until("there is a leader", () => all.find(leads) ?? null);
  const victim = role === "leader" ? leader : all.find((each) => each !== leader);
  const others = all.filter((each) => each !== victim);
  const healthy = new QuorateClient({ endpoints: others.map(({ url }) => url), timeoutMs: 60_000 });
  defer(() => healthy.close());
  if (role === "learner") await eventually(() => healthy.cluster.demote(victim.name));
  /** Calls etcd's API at a healthy member. */
  const v3 = (path, body) =>
    until(`${path} succeeds`, async () => {
      const reply = await call(`${others[0].url}/v3/${path}`, {
        method: "POST",
        body,
        timeoutMs: 60_000,
      });
      return reply.status === 200 && reply.body;
    });
  return { all, victim, others, healthy, v3, defer };
}
