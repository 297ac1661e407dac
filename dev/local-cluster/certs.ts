/** Loads the certificates from `quorate certs create` for `make run CERTS=certs`. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Agent } from "undici";
import { CertsFolder } from "../../src/server/tls/certs/folder.ts";

/** The validity of certificates for added nodes, the same as in `quorate certs create`. */
const DAYS = 365;
/** The user whose certificate this process presents, in case authentication is enabled. */
const USER = "root";

export class DevCerts {
  /** For requests to the nodes. */
  readonly agent: Agent;
  readonly #folder: string;

  /** Throws a one-line error if a file is missing. */
  constructor(folder: string) {
    this.#folder = folder;
    try {
      const [ca, cert, key] = ["ca.crt", `${USER}.crt`, `${USER}.key`].map((name) => {
        return readFileSync(join(folder, name), "utf8");
      });
      this.agent = new Agent({ connect: { ca, cert, key } });
    } catch (cause) {
      const create = `dev/bin/quorate certs create --dir ${folder}`;
      const who = "n1=127.0.0.1 n2=127.0.0.1 n3=127.0.0.1 root";
      throw new Error(`${folder} has no certificates: ${create} ${who}`, { cause });
    }
  }

  /** Creates the node's certificate if it has none. Throws a one-line error on failure. */
  async make(node: string): Promise<void> {
    const folder = new CertsFolder(this.#folder, DAYS);
    if (folder.subjects.some(({ name }) => name === node)) return;
    await folder.certify({ name: node, hosts: ["127.0.0.1"] });
  }

  /** The node's TLS flags. Client certificates are optional. */
  flagsOf(node: string): Readonly<Record<string, string>> {
    const files = {
      "cert-file": join(this.#folder, `${node}.crt`),
      "key-file": join(this.#folder, `${node}.key`),
      "trusted-ca-file": join(this.#folder, "ca.crt"),
    };
    const forPeers = Object.entries(files).map(([flag, file]) => [`peer-${flag}`, file]);
    const list = join(this.#folder, "ca.crl");
    const revoked = existsSync(list) && { "client-crl-file": list, "peer-crl-file": list };
    return { ...files, ...Object.fromEntries(forPeers), ...revoked };
  }
}
