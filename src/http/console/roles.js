/** Roles and their permissions. */
import { html } from "./html.js";
import { askToDelete, dependentsOf, nameWarnings, ROOT, saveAccount } from "./accounts.js";
import { decodeField, keyLabel, nameLabel } from "./bytes.js";
import { openDialog } from "./dialog.js";
import { plural } from "./format.js";
import { useSlice } from "./hooks.js";
import { ListCard } from "./list-card.js";
import { EditButton, Pager } from "./components.js";
import { permissionError, permissionWarning } from "./permission-rules.js";

const RIGHTS = { read: "Read", write: "Write", readwrite: "Read and write" };
/** Scope labels, by the API field that holds the permission's first key. */
const SCOPES = { prefix: "Prefix", key: "Key", start: "Range" };
const PAGE = 5;
const NAMED_USERS_MAX = 10;

export function Roles({ accounts }) {
  const { roles, isAdmin } = accounts;
  const remove = ({ name }) => {
    askToDelete({ noun: "role", name, seen: accounts }, lossOf(accounts, name));
  };
  const actions = (role) => {
    if (role.name === ROOT) return null;
    return html`<span class="actions">
      <${EditButton} onClick=${() => editRole(role, accounts)}>Edit<//>
      <${EditButton} class="danger" onClick=${() => remove(role)}>Delete…<//>
    </span>`;
  };
  const columns = [
    ["Name", ({ name }) => nameLabel(name)],
    ["Permissions", (role) => html`<${Permissions} ...${role} />`, "wrap"],
    ...(isAdmin ? [["", actions, "action"]] : []),
  ];
  const create = isAdmin && (() => editRole(null, accounts));
  return html`<${ListCard} noun="role" columns=${columns} rows=${roles} onCreate=${create} />`;
}

function lossOf(accounts, name) {
  const users = dependentsOf(accounts, { noun: "role", name });
  if (users.length === 0) return "No user has this role.";
  const names = users.slice(0, NAMED_USERS_MAX).map(nameLabel).join(", ");
  const more = users.length > NAMED_USERS_MAX ? " and others" : "";
  return `${plural(users.length, "user")} will lose its permissions: ${names}${more}.`;
}

function Permissions({ name, permissions, operator }) {
  const { shown, pager } = useSlice(permissions, PAGE);
  if (name === ROOT) return "Full access";
  return html`<div>
    ${operator && html`<p>Operate the cluster</p>`}
    ${!operator && permissions.length === 0 && html`<p class="hint">None</p>`}
    ${shown.map((one) => html`<p>${RIGHTS[one.right]} ${scopeOf(one)}</p>`)}
    <${Pager} label="permissions" ...${pager} />
  </div>`;
}

function scopeOf({ key, prefix, start, end, key_encoding: encoding }) {
  const code = (text) => html`<code>${keyLabel(decodeField(text, encoding))}</code>`;
  if (key !== undefined) return html`key ${code(key)}`;
  if (prefix !== undefined) return prefix === "" ? "all keys" : html`prefix ${code(prefix)}`;
  return html`from ${code(start)}${end !== undefined && html` up to ${code(end)}`}`;
}

/** A row of the form keeps `key_encoding`, so that binary keys are written back unchanged. */
function rowOf({ right, end = "", key_encoding: encoding, ...keys }) {
  const scope = Object.keys(SCOPES).find((name) => name in keys);
  return { right, scope, text: keys[scope], end, encoding };
}

function permissionOf({ right, scope, text, end, encoding }) {
  const last = scope === "start" && end !== "" && { end };
  return { right, [scope]: text, ...last, key_encoding: encoding };
}

const NEW_ROW = { right: "read", scope: "prefix", text: "", end: "" };

/** Opens the role dialog. `role` is null to create one. */
function editRole(role, seen) {
  const operates = "Operator: can change members and leadership, compact, and save snapshots";
  const stored = role?.permissions.map(rowOf) ?? [];
  // A row that the user has not edited is still the same object.
  const edited = (rows) => rows.filter((row) => !stored.includes(row));
  openDialog({
    title: role ? `Edit role ${nameLabel(role.name)}` : "New role",
    isWide: true,
    fields: [
      ...(role ? [] : [{ name: "name", label: "Name", isRequired: true }]),
      { name: "rows", Input: PermissionRows, value: stored },
      { name: "operator", type: "checkbox", label: operates, value: role?.operator ?? false },
    ],
    action: role ? "Save" : "Create",
    warn({ name, rows }) {
      if (roleError(name, edited(rows)) !== null) return [];
      const ofRows = edited(rows).flatMap((row) => permissionWarning(row) ?? []);
      return [...(role ? [] : nameWarnings(name)), ...ofRows];
    },
    run({ name = role.name, rows, operator }, attempt) {
      const error = roleError(name, edited(rows));
      if (error !== null) throw new Error(error);
      const body = { permissions: rows.map(permissionOf), operator };
      const isWanted = (found) =>
        found !== null && grantsNoMore(found, body) && grantsNoMore(body, found);
      const change = { noun: "role", name, seen, body, isNew: role === null, isWanted };
      return saveAccount(change, attempt);
    },
  });
}

function roleError(name, rows) {
  if (name === ROOT) return "The role root is built in, and has full access. Choose another name.";
  return rows.map(permissionError).find(Boolean) ?? null;
}

/** Whether the `other` role has all permissions of the first. */
function grantsNoMore({ permissions, operator }, other) {
  const textOf = (permission) => JSON.stringify(rowOf(permission));
  const texts = other.permissions.map(textOf);
  return (other.operator || !operator) && permissions.every((one) => texts.includes(textOf(one)));
}

function PermissionRows({ value: rows, set }) {
  return html`
    <fieldset>
      <legend>Permissions</legend>
      ${rows.map((row, at) => {
        const setRow = (next) => set(next === null ? rows.toSpliced(at, 1) : rows.with(at, next));
        return html`<${PermissionRow} row=${row} set=${setRow} />`;
      })}
      <button type="button" onClick=${() => set([...rows, NEW_ROW])}>Add permission</button>
    </fieldset>
  `;
}

function PermissionRow({ row, set }) {
  const bind = (field, label) => ({
    "aria-label": label,
    value: row[field],
    onInput: ({ target }) => set({ ...row, [field]: target.value }),
  });
  const options = (all) => {
    return Object.entries(all).map(
      ([value, title]) => html`<option value=${value}>${title}</option>`,
    );
  };
  const [label, placeholder] = {
    prefix: ["Prefix", "Empty: all keys"],
    key: ["Key", ""],
    start: ["First key", "First key"],
  }[row.scope];
  return html`
    <div class="permission">
      <select ...${bind("right", "Access")}>${options(RIGHTS)}</select>
      <select ...${bind("scope", "Scope")}>${options(SCOPES)}</select>
      <input class="mono" placeholder=${placeholder} ...${bind("text", label)} />
      ${
        row.scope === "start" &&
        html`<input class="mono" placeholder="End (excluded). Empty: no end"
          ...${bind("end", "End")} />`
      }
      ${row.encoding && html`<span class="badge">base64</span>`}
      <button type="button" class="danger" onClick=${() => set(null)}>Remove</button>
    </div>
  `;
}
