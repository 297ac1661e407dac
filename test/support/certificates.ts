/** Certificates for tests, good ones and bad ones, made as `quorate certs` makes them. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Agent } from "undici";
import { CertsFolder } from "../../src/tls/certs/folder.ts";
import type { Settings } from "./cluster.ts";

const DAY_MS = 86_400_000;
const DAYS = 30;

/** What a client needs, as PEM. */
export interface Identity {
  readonly ca: string;
  readonly cert?: string;
  readonly key?: string;
}

export class Certificates {
  readonly path: string;
  readonly folder: CertsFolder;

  private constructor(path: string) {
    this.path = path;
    this.folder = new CertsFolder(path, DAYS);
  }

  /** An authority, a node for each name, and the user alice. */
  static async make(path: string, nodes: readonly string[]): Promise<Certificates> {
    const made = new Certificates(path);
    await made.folder.makeAuthority();
    for (const name of nodes) await made.node(name);
    await made.folder.certify({ name: "alice", hosts: [] });
    return made;
  }

  /** For the name of the node alone, so that nodes on one machine can be told apart. */
  async node(name: string, hosts: readonly string[] = [name, "localhost"]): Promise<void> {
    await this.folder.certify({ name, hosts });
  }

  /** Of the same authority, but valid from `days` days from now on. */
  async shifted(name: string, days: number, hosts: readonly string[] = []): Promise<void> {
    const folder = new CertsFolder(this.path, DAYS, Date.now() + days * DAY_MS);
    await folder.certify({ name, hosts });
  }

  file(name: string): string {
    return join(this.path, name);
  }

  /** Of a client that shows this certificate, or none. */
  identity(name: string | null, authority: Certificates = this): Identity {
    const ca = readFileSync(authority.file("ca.crt"), "utf8");
    if (name === null) return { ca };
    const read = (ending: string) => readFileSync(this.file(`${name}.${ending}`), "utf8");
    return { ca, cert: read("crt"), key: read("key") };
  }

  /** Opens one connection at a time, and keeps it. */
  agent(name: string | null, authority: Certificates = this): Agent {
    const servername = "localhost";
    const connect = { ...this.identity(name, authority), servername, maxCachedSessions: 0 };
    // With HTTP/2, undici closes a connection after four idle seconds.
    return new Agent({ connections: 1, connect, allowH2: false });
  }

  /** The flags for the client port. */
  forClients(node: string): Settings {
    return {
      "cert-file": this.file(`${node}.crt`),
      "key-file": this.file(`${node}.key`),
      "trusted-ca-file": this.file("ca.crt"),
    };
  }

  forPeers(node: string): Settings {
    return {
      "peer-cert-file": this.file(`${node}.crt`),
      "peer-key-file": this.file(`${node}.key`),
      "peer-trusted-ca-file": this.file("ca.crt"),
    };
  }
}
