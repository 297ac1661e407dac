/** The Users tab: whether authentication is enabled, and the users. */
import { html } from "./html.js";
import { namePath, request, signIn, write } from "./api.js";
import { nameLabel } from "./bytes.js";
import { openDialog } from "./dialog.js";
import { periodically, useRead } from "./hooks.js";
import { askToDelete, ListCard, mustBeNew, ROOT } from "./list-card.js";
import { EditButton, Status } from "./components.js";
import { poll } from "./poll.js";
import { Roles } from "./roles.js";
import { change, notify } from "./store.js";
import { Tokens } from "./tokens.js";

/** Only root can list users and roles. Other users see themselves and their own roles. */
async function readAll(signal) {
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

export function Users() {
  const { data, error } = useRead(readAll, [], periodically());
  return html`
    <${Status} data=${data} error=${error} />
    ${
      data &&
      html`
        <${Authentication} ...${data} />
        <div class="pair"><${UserList} ...${data} /><${Roles} ...${data} /></div>
        <${Tokens} ...${data} />
      `
    }
  `;
}

function Authentication({ auth: { enabled }, isAdmin }) {
  const limited = "You can see your own account. Only the root role can manage users.";
  const on = isAdmin ? "Clients must present credentials." : limited;
  return html`
    <section class="health ${enabled ? "green" : "amber"}">
      <span class="lamp" aria-hidden="true"></span>
      <div>
        <h1>Authentication is ${enabled ? "enabled" : "disabled"}</h1>
        <p>${enabled ? on : "Anyone who can reach a member has full access."}</p>
      </div>
      ${!enabled && html`<${EditButton} class="main" onClick=${askToEnable}>Enable…<//>`}
      ${
        enabled &&
        isAdmin &&
        html`<${EditButton} class="danger" onClick=${askToDisable}>Disable…<//>`
      }
    </section>
  `;
}

const NEW_PASSWORD = { type: "password", autocomplete: "new-password" };

function askToEnable() {
  openDialog({
    title: "Enable authentication?",
    text: "Clients without credentials will be refused. You will be signed in as root.",
    fields: [
      { ...NEW_PASSWORD, name: "password", label: "New password for root", isRequired: true },
      { ...NEW_PASSWORD, name: "again", label: "Repeat the password", isRequired: true },
    ],
    action: "Enable",
    async run({ password, again }) {
      if (password !== again) throw new Error("The passwords do not match.");
      await request("/v1/auth", {
        method: "PUT",
        body: { enabled: true, password },
        isWrite: true,
      });
      await signIn(ROOT, password);
      void poll();
      notify("Authentication is enabled");
    },
  });
}

function askToDisable() {
  openDialog({
    title: "Disable authentication?",
    text: "Anyone who can reach a member will have full access. Users and roles are kept.",
    fields: [{ name: "word", label: "Type “disable” to confirm", mustBe: "disable" }],
    action: "Disable",
    isDanger: true,
    async run() {
      await write("PUT", "/v1/auth", { body: { enabled: false } });
      change({ user: null });
    },
  });
}

function UserList({ users, roles, isAdmin }) {
  const badges = (names) =>
    names.map((name) => html`<span class="badge">${nameLabel(name)}</span>`);
  const remove = ({ name }) => askToDelete("user", name, "The user's tokens will be revoked.");
  const actions = (user) => html`<span class="actions">
    <${EditButton} onClick=${() => editUser(user, { users, roles })}>Edit<//>
    <${EditButton} class="danger" onClick=${() => remove(user)}>Delete…<//>
  </span>`;
  const columns = [
    ["Name", ({ name }) => nameLabel(name)],
    ["Roles", (user) => html`<span class="chips">${badges(user.roles)}</span>`, "wrap"],
    ["Password", ({ password }) => (password ? "Set" : "None")],
    ...(isAdmin ? [["", actions, "action"]] : []),
  ];
  const create = isAdmin && (() => editUser(null, { users, roles }));
  return html`<${ListCard} noun="user" columns=${columns} rows=${users} onCreate=${create} />`;
}

/** Opens the user dialog. `user` is null to create one. */
function editUser(user, { users, roles }) {
  const hint = user
    ? "Leave it empty to keep the current one."
    : "Not needed to sign in with a token or a certificate.";
  const choices = [...new Set([ROOT, ...roles.map(({ name }) => name)])];
  openDialog({
    title: user ? `Edit user ${nameLabel(user.name)}` : "New user",
    fields: [
      ...(user ? [] : [{ name: "name", label: "Name", isRequired: true }]),
      { ...NEW_PASSWORD, name: "password", label: "Password", hint },
      { name: "roles", Input: RoleChoice, choices, value: user?.roles ?? [] },
    ],
    action: user ? "Save" : "Create",
    async run({ name = user.name, password, roles: chosen }) {
      if (user === null) mustBeNew(name, users);
      const body = { roles: chosen, ...(password !== "" && { password }) };
      await write("PUT", namePath("users", name), { body });
      notify(`Saved user ${nameLabel(name)}`);
    },
  });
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
