/** Valid and invalid certificates for tests, created by the code of `quorate certs`. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Agent } from "undici";
import { CertsFolder } from "../../src/server/tls/certs/folder.ts";
import type { Settings } from "./cluster.ts";

const DAY_MS = 86_400_000;
const DAYS = 30;

/** A client's TLS credentials, in PEM. */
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

  /** Creates a CA, a certificate for each node, and one for the user alice. */
  static async make(path: string, nodes: readonly string[]): Promise<Certificates> {
    const made = new Certificates(path);
    await made.folder.makeAuthority();
    for (const name of nodes) await made.node(name);
    await made.folder.certify({ name: "alice", hosts: [] });
    return made;
  }

  /** By default the certificate has no IP address, so that nodes on one machine differ. */
  async node(name: string, hosts: readonly string[] = [name, "localhost"]): Promise<void> {
    await this.folder.certify({ name, hosts });
  }

  /** Issues a certificate whose validity starts `days` days from now. */
  async issueWithOffset(name: string, days: number, hosts: readonly string[] = []): Promise<void> {
    const folder = new CertsFolder(this.path, DAYS, Date.now() + days * DAY_MS);
    await folder.certify({ name, hosts });
  }

  file(name: string): string {
    return join(this.path, name);
  }

  /** The credentials of client `name`. With null, the client has no certificate. */
  identity(name: string | null, authority: Certificates = this): Identity {
    const ca = readFileSync(authority.file("ca.crt"), "utf8");
    if (name === null) return { ca };
    const read = (ending: string) => readFileSync(this.file(`${name}.${ending}`), "utf8");
    return { ca, cert: read("crt"), key: read("key") };
  }

  /** An agent with one persistent connection. */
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
