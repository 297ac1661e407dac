/** Certificates for one run of a benchmark, and the flags with which both servers use them. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CertsFolder } from "../../src/server/tls/certs/folder.ts";

export class Certificates {
  readonly #folder = mkdtempSync(join(tmpdir(), "quorate-bench-"));
  readonly #isMutual: boolean;

  private constructor(isMutual: boolean) {
    this.#isMutual = isMutual;
  }

  /** `isMutual`: the servers require client certificates, as in Kubernetes. */
  static async make({ isMutual }: { readonly isMutual: boolean }): Promise<Certificates> {
    const made = new Certificates(isMutual);
    const folder = new CertsFolder(made.#folder, 1);
    await folder.makeAuthority();
    for (const name of ["n0", "n1", "n2", "client"]) {
      await folder.certify({ name, hosts: ["127.0.0.1"] });
    }
    return made;
  }

  serverFlags(name: string): string[] {
    const flags = ["", "peer-"].flatMap((port) => [
      `--${port}cert-file=${this.#path(`${name}.crt`)}`,
      `--${port}key-file=${this.#path(`${name}.key`)}`,
    ]);
    const authority = `trusted-ca-file=${this.#path("ca.crt")}`;
    const mutual = this.#isMutual ? [`--${authority}`, "--client-cert-auth"] : [];
    return [...flags, `--peer-${authority}`, ...mutual];
  }

  /** For both load programs. */
  get clientFlags(): string[] {
    const files = { cacert: "ca.crt", cert: "client.crt", key: "client.key" };
    return Object.entries(files).map(([flag, file]) => `--${flag}=${this.#path(file)}`);
  }

  get clientOptions(): Record<"ca" | "cert" | "key", Buffer> {
    const read = (file: string) => readFileSync(this.#path(file));
    return { ca: read("ca.crt"), cert: read("client.crt"), key: read("client.key") };
  }

  remove(): void {
    rmSync(this.#folder, { recursive: true });
  }

  #path(file: string): string {
    return join(this.#folder, file);
  }
}
