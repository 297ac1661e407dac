/** Follows the steps that set up the cluster, and tries its keys as a stranger along the way. */
import { expect } from "vitest";
import { eventually } from "../../support/until.ts";
import { type Host, type Installation, RECIPE, type Site } from "./site.ts";
import { NO_CONNECTION, type Results, SERVED, tryKeys, tryKeysDuring } from "./stranger.ts";

const NEEDS_CERTIFICATE: Results = {
  http: ["CERTIFICATE_REFUSED"],
  plain: ["TLS_REQUIRED"],
  // The node closes the connection, so that a gRPC client tries another node.
  grpc: [NO_CONNECTION],
  gateway: ["CERTIFICATE_REFUSED"],
  peer: ["CERTIFICATE_REFUSED"],
};
const NEEDS_USER: Results = {
  ...NEEDS_CERTIFICATE,
  http: ["AUTH_REQUIRED"],
  grpc: ["etcdserver: user name is empty"],
  gateway: ["etcdserver: user name is empty"],
};
const OPEN: Results = { ...NEEDS_CERTIFICATE, http: [SERVED], grpc: [SERVED], gateway: [SERVED] };

export class Recipe {
  readonly #site: Site;
  readonly #installation: Installation;

  constructor(site: Site, installation: Installation) {
    this.#site = site;
    this.#installation = installation;
  }

  /** The steps up to and including "Check the cluster". */
  async foundCluster(): Promise<void> {
    const site = this.#site;
    await site.run(site.blocks(RECIPE)[0]);
    await this.#whileClosed(async () => {
      for (const host of site.hosts) await this.#installation.install(host);
      await this.#awaitReady(site.hosts);
    });
    const status = await site.run(site.blocks("Check the cluster")[0]);
    expect(status.split("\n").map((line) => JSON.parse(line).name)).toEqual(["n1", "n2", "n3"]);
    await this.#expectOn(site.hosts, NEEDS_CERTIFICATE);
  }

  async createUsers(): Promise<void> {
    const site = this.#site;
    for (const command of site.blocks("Create users")[0].split("\n")) {
      await site.run(command);
      await this.#expectOn(site.hosts, NEEDS_CERTIFICATE);
    }
  }

  async acceptPasswords(): Promise<void> {
    const { hosts } = this.#site;
    for (const [at, host] of hosts.entries()) {
      await this.#whileClosed(async () => {
        await this.#installation.acceptPasswords(host);
        await this.#awaitReady([host]);
      });
      await this.#expectOn(hosts.slice(0, at + 1), NEEDS_USER);
      await this.#expectOn(hosts.slice(at + 1), NEEDS_CERTIFICATE);
    }
  }

  /** Deletes the data of all nodes, and starts them with their present settings. */
  async startEmpty(): Promise<void> {
    const { hosts } = this.#site;
    for (const host of hosts) await this.#installation.wipe(host);
    await this.#whileClosed(async () => {
      for (const host of hosts) await this.#installation.start(host);
      await this.#awaitReady(hosts);
    });
    await this.#expectOn(hosts, NEEDS_USER);
  }

  /** The manual warns of this. It also shows that the stranger's requests are valid. */
  async disableAuthentication(): Promise<void> {
    await this.#site.run("quorate auth disable");
    await this.#expectOn(this.#site.hosts, OPEN);
  }

  async #awaitReady(hosts: readonly Host[]): Promise<void> {
    const command = this.#site.blocks("Accept passwords and tokens").at(-1);
    for (const { address } of hosts) {
      await this.#site.run(command.replace(this.#site.hosts[0].address, address));
    }
  }

  async #whileClosed(step: () => Promise<void>): Promise<void> {
    const { hosts, ca } = this.#site;
    expect(await tryKeysDuring(step, hosts, ca)).not.toContain(SERVED);
  }

  /** A node may be busy for a moment, but a stranger who was served even once fails the test. */
  async #expectOn(hosts: readonly Host[], expected: Results): Promise<void> {
    const seen: Results[] = [];
    const check = async (host: Host): Promise<void> => {
      const results = await tryKeys(host, this.#site.ca);
      seen.push(results);
      expect(results, host.name).toEqual(expected);
    };
    await Promise.all(hosts.map((host) => eventually(() => check(host))));
    if (expected !== OPEN) expect(seen.flatMap(Object.values).flat()).not.toContain(SERVED);
  }
}
