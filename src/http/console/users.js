/** The Users tab, and the list of users. */
import { html } from "./html.js";
import {
  askToDelete,
  nameWarnings,
  readAccounts,
  ROOT,
  saveAccount,
  tokensLostBy,
} from "./accounts.js";
import { Authentication, NEW_PASSWORD } from "./authentication.js";
import { nameLabel } from "./bytes.js";
import { openDialog } from "./dialog.js";
import { periodically, useRead } from "./hooks.js";
import { ListCard } from "./list-card.js";
import { EditButton, Status } from "./components.js";
import { Roles } from "./roles.js";
import { state } from "./store.js";
import { Tokens } from "./tokens.js";

export function Users() {
  const { data, error } = useRead(readAccounts, [], periodically());
  return html`
    <${Status} data=${data} error=${error} />
    ${
      data &&
      html`
        <${Authentication} accounts=${data} />
        <div class="pair"><${UserList} accounts=${data} /><${Roles} accounts=${data} /></div>
        <${Tokens} ...${data} />
      `
    }
  `;
}

function UserList({ accounts }) {
  const { users, isAdmin } = accounts;
  const badges = (names) =>
    names.map((name) => html`<span class="badge">${nameLabel(name)}</span>`);
  const remove = ({ name }) => {
    askToDelete({ noun: "user", name, seen: accounts }, `This ${tokensLostBy(accounts, name)}`);
  };
  const actions = (user) => html`<span class="actions">
    <${EditButton} onClick=${() => editUser(user, accounts)}>Edit<//>
    <${EditButton} class="danger" onClick=${() => remove(user)}>Delete…<//>
  </span>`;
  const columns = [
    ["Name", ({ name }) => nameLabel(name)],
    ["Roles", (user) => html`<span class="chips">${badges(user.roles)}</span>`, "wrap"],
    ["Password", ({ password }) => (password ? "Set" : "None")],
    ...(isAdmin ? [["", actions, "action"]] : []),
  ];
  const create = isAdmin && (() => editUser(null, accounts));
  return html`<${ListCard} noun="user" columns=${columns} rows=${users} onCreate=${create} />`;
}

/** Opens the user dialog. `user` is null to create one. */
function editUser(user, seen) {
  const hint = passwordHint(user, seen);
  const choices = [...new Set([ROOT, ...seen.roles.map(({ name }) => name)])];
  openDialog({
    title: user ? `Edit user ${nameLabel(user.name)}` : "New user",
    fields: [
      ...(user ? [] : [{ name: "name", label: "Name", isRequired: true }]),
      { ...NEW_PASSWORD, name: "password", label: "Password", hint },
      { name: "roles", Input: RoleChoice, choices, value: user?.roles ?? [] },
    ],
    action: user ? "Save" : "Create",
    warn({ name, roles }) {
      return user ? ownRoleWarnings(user, roles) : [...nameWarnings(name), ...colonWarnings(name)];
    },
    run({ name = user.name, password, roles }, attempt) {
      const body = { roles, ...(password !== "" && { password }) };
      // A new user may be another client's, because its password cannot be compared.
      const isWanted = (found) =>
        user !== null &&
        found?.roles.length === roles.length &&
        found.roles.every((role) => roles.includes(role));
      const about = { isNew: user === null, isDestructive: password !== "", isWanted };
      return saveAccount({ noun: "user", name, seen, body, ...about }, attempt);
    },
  });
}

function passwordHint(user, seen) {
  if (user === null) return "Not needed to sign in with a token or a certificate.";
  const empty = user.password
    ? "Leave it empty to keep the current one."
    : "This user has no password, and needs none with a token or a certificate.";
  return `${empty} A new password ${tokensLostBy(seen, user.name)}`;
}

function ownRoleWarnings(user, roles) {
  if (user.name !== state.user || !user.roles.includes(ROOT) || roles.includes(ROOT)) return [];
  return ["You will lose the root role. Only another administrator can give it back."];
}

/** HTTP's Basic scheme ends the name at its first colon. */
function colonWarnings(name) {
  if (!name.includes(":")) return [];
  return [
    "A user with a colon in the name cannot sign in with a password here, or in the HTTP API.",
  ];
}

function RoleChoice({ choices, value, set }) {
  return html`
    <fieldset>
      <legend>Roles</legend>
      ${choices.map((role) => {
        const isOn = value.includes(role);
        const toggle = () => set(isOn ? value.filter((each) => each !== role) : [...value, role]);
        return html`<label class="check">
          <input type="checkbox" checked=${isOn} onChange=${toggle} />${nameLabel(role)}
        </label>`;
      })}
    </fieldset>
  `;
}
