/** Detects that the program was invoked as etcd. */
import { basename } from "node:path";

type Invocation = Pick<NodeJS.Process, "argv" | "argv0">;

/** Returns the arguments for `runAsEtcd`, or null if the program was not invoked as etcd. */
export function etcdArguments(invocation: Invocation): string[] | null {
  const args = invocation.argv.slice(2);
  if (isNamedEtcd(invocation)) return args;
  return args[0] === "etcd" ? args.slice(1) : null;
}

/** Checks `argv0` too, because the single-executable build has no script name. */
export function isNamedEtcd({ argv: [, script = ""], argv0 }: Invocation): boolean {
  return [script, argv0].some((path) => /^etcd(\.js|\.exe)?$/.test(basename(path)));
}
