/**
 * Decides what a port beyond loopback needs, unless the node has `--insecure`. Both ports must
 * require TLS. The peer port must verify certificates, and the client port needs certificates or
 * authentication.
 */
import { type Config, ConfigError } from "./config/config.ts";
import { asAddress, isLoopback } from "./config/values.ts";
import { flagOf } from "./config/settings.ts";

/** Call this before any port opens. Throws ConfigError if the node needs `--insecure`. */
export function checkInsecurePorts(config: Config): void {
  const problem = insecurePortMessage(config);
  if (problem !== null) throw new ConfigError(problem);
}

/**
 * Returns what a node waits for while authentication is disabled, as a noun phrase for the gate.
 * Returns null if the node may serve clients without authentication.
 */
export function protectionToWaitFor(config: Config): string | null {
  const isExposed = exposedListeners(config, "clientListen").some(({ isTls }) => isTls);
  if (!isExposed || config.insecure || config.clientCertAuth) return null;
  return (
    "authentication: other machines can reach --client-listen, and TLS alone lets anyone read " +
    "and change everything. To keep serving clients without credentials, restart this node with " +
    "--insecure. To protect the cluster, restart it with --client-cert-auth and " +
    "--trusted-ca-file, or enable authentication with --root-password. Both protections refuse " +
    "clients without credentials at once"
  );
}

/** Returns an error message if a listener needs `--insecure`, whatever the cluster's data is. */
function insecurePortMessage(config: Config): string | null {
  if (config.insecure) return null;
  const orInsecure = "or add --insecure if only trusted machines can reach it";
  const create = "Create certificates with quorate certs";
  const anyone = "anyone who can reach it could read and change everything";
  for (const key of ["clientListen", "peerListen"] as const) {
    for (const { host, isTls } of exposedListeners(config, key)) {
      const port = `--${flagOf(key)} ${host}`;
      if (!isTls) {
        return `${port} has no TLS: ${anyone}. ${create}, ${orInsecure}`;
      }
      if (config.allowPlain) {
        const problem = `${port} accepts connections without TLS: ${anyone}`;
        return `${problem}. Remove --allow-plain, ${orInsecure}`;
      }
      if (key === "peerListen" && config.peerAutoTls) {
        return (
          `${port} verifies no certificates with --peer-auto-tls: anyone who can reach it could ` +
          `pose as a member. ${create}, ${orInsecure}`
        );
      }
    }
  }
  return null;
}

/** The listeners of a port that other machines can reach. */
function exposedListeners(
  config: Config,
  key: "clientListen" | "peerListen",
): readonly { readonly host: string; readonly isTls: boolean }[] {
  return config[key]
    .map((at) => ({ host: asAddress(at).host, isTls: at.isTls === true }))
    .filter(({ host }) => !isLoopback(host));
}
