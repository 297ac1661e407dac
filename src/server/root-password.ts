/** Warns if `--root-password` has no effect, because root has another password already. */
import { verifyPassword } from "../service/auth/secrets.nodejs.ts";
import type { NodeComponents } from "./components.ts";
import type { Context } from "./context.ts";

/** Call this once the node has caught up. */
export async function checkRootPassword(
  { store: { users } }: NodeComponents,
  { config: { rootPassword }, log }: Context,
): Promise<void> {
  if (rootPassword === null || !users.isEnabled) return;
  if (await verifyPassword(rootPassword, users.users.get("root")?.passwordHash ?? null)) return;
  log.warn(
    "--root-password is not the password of root, which stays as it is. To change it, sign in " +
      "with the current one, and run: quorate --user root user set root --password",
  );
}
