/** Reads and changes users and roles, without overwriting what the user has not seen. */
import { namePath, request, write } from "./api.js";
import { nameLabel } from "./bytes.js";
import { openDialog } from "./dialog.js";
import { plural } from "./format.js";
import { notify, refresh, state } from "./store.js";

/** The name of the user and of the role that have full access. */
export const ROOT = "root";

/** Only root can list users and roles. Other users see themselves and their own roles. */
export async function readAccounts(signal) {
  const get = (path) => request(`${path}?timeout=2s`, { signal });
  const [auth, { tokens }] = await Promise.all([get("/v1/auth"), get("/v1/tokens")]);
  try {
    const [{ users }, { roles }] = await Promise.all([get("/v1/users"), get("/v1/roles")]);
    return { auth, users, roles, tokens, isAdmin: true };
  } catch (error) {
    if (error.code !== "PERMISSION_DENIED") throw error;
    const user = await get(namePath("users", auth.user));
    const roles = await Promise.all(user.roles.map((role) => get(namePath("roles", role))));
    return { auth, users: [user], roles, tokens, isAdmin: false };
  }
}

/** Returns the `user` or `role` with this name, or null. */
export function findAccount(accounts, { noun, name }) {
  return accounts[`${noun}s`].find((each) => each.name === name) ?? null;
}

/** The IDs of a user's tokens, or the names of a role's users. */
export function dependentsOf({ tokens, users }, { noun, name }) {
  if (noun === "user") return tokens.filter(({ user }) => user === name).map(({ id }) => id);
  return users.filter(({ roles }) => roles.includes(name)).map((user) => user.name);
}

/** Completes a sentence about an action that revokes the tokens of a user. */
export function tokensLostBy(accounts, name) {
  const tokens = plural(dependentsOf(accounts, { noun: "user", name }).length, "token");
  const whom = name === state.user ? "you" : "the user's clients";
  return `revokes all tokens of ${nameLabel(name)} (${tokens}), and signs ${whom} out.`;
}

/**
 * Reads the accounts again, as the API has no condition for a change of one. Throws unless the user
 * or role is as in `seen`, or as `isWanted` expects it after an unconfirmed attempt. With
 * `isDestructive`, it must have no new dependents either. Resolves to the user or role, or to null.
 * It cannot detect that another client has replaced a password.
 */
export async function readUnchanged(change, { signal, isRetry }) {
  const { noun, name, seen, isNew, isDestructive, isWanted } = change;
  const accounts = await readAccounts();
  signal.throwIfAborted();
  if (!accounts.isAdmin) throw new Error("Only the root role can manage users.");
  const current = findAccount(accounts, change);
  const expected = isNew ? null : findAccount(seen, change);
  const isOwn = isRetry && isWanted?.(current);
  const isSame = isOwn || JSON.stringify(current) === JSON.stringify(expected);
  const known = dependentsOf(seen, change);
  const hasNew = isDestructive && dependentsOf(accounts, change).some((id) => !known.includes(id));
  if (isSame && !hasNew) return current;
  refresh();
  if (isNew && isRetry) {
    const advice = "The last attempt may have created it. Close this dialog, and look at it.";
    throw new Error(`The ${noun} ${nameLabel(name)} exists. ${advice}`);
  }
  if (isNew) throw new Error(`This name is already in use by another ${noun}.`);
  const grown = noun === "user" ? "has got a new token" : "has got a new user";
  const what = isSame ? grown : current === null ? "was deleted" : "was changed";
  const advice = "Nothing was changed. Close this dialog, and look at it again.";
  throw new Error(`The ${noun} ${nameLabel(name)} ${what} meanwhile. ${advice}`);
}

/** Writes `change.body`. The arguments are those of `readUnchanged`. */
export async function saveAccount(change, attempt) {
  const { noun, name, body } = change;
  const query = (await readUnchanged(change, attempt)) === null ? "?create_only" : "";
  await write("PUT", namePath(`${noun}s`, name) + query, { body });
  notify(`Saved ${noun} ${nameLabel(name)}`);
}

/** The warnings for the name of a new user or role. */
export function nameWarnings(name) {
  if (nameLabel(name) === name) return [];
  return [`The name has spaces or characters that are easy to miss: ${nameLabel(name)}`];
}

export function askToDelete({ noun, name, seen }, text) {
  const change = { noun, name, seen, isDestructive: true, isWanted: (found) => found === null };
  openDialog({
    title: `Delete ${noun} ${nameLabel(name)}?`,
    text,
    action: "Delete",
    isDanger: true,
    async run(_, attempt) {
      const current = await readUnchanged(change, attempt);
      if (current !== null) await write("DELETE", namePath(`${noun}s`, name));
      notify(`Deleted ${noun} ${nameLabel(name)}`);
    },
  });
}
