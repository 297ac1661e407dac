/** The list of API tokens, with dialogs to create and revoke them. */
import { html } from "./html.js";
import { basic } from "./api.js";
import { nameLabel } from "./bytes.js";
import { openDialog } from "./dialog.js";
import { NONE, duration } from "./format.js";
import { ListCard } from "./list-card.js";
import { EditButton } from "./components.js";
import { revokeToken, TokenCreation } from "./new-token.js";
import { sessionCredentials } from "./session.js";
import { notify, state } from "./store.js";

const DAY_SECONDS = 86_400;
const DAYS_MAX = 36_500;

/** Whether this is the token of the console's own session. */
function isOwnToken(id) {
  return sessionCredentials()?.id === id;
}

const COLUMNS = [
  [
    "ID",
    ({ id }) => html`<code>${id}</code>${isOwnToken(id) && html`<small>this session</small>`}`,
  ],
  ["User", ({ user }) => nameLabel(user), "wrap"],
  ["Purpose", ({ purpose }) => nameLabel(purpose) || NONE, "wrap"],
  ["Expires in", ({ expires_in_ms: ms }) => duration(ms), "number"],
  [
    "",
    (token) => html`<${EditButton} class="danger" onClick=${() => askToRevoke(token)}>Revoke…<//>`,
    "action",
  ],
];

export function Tokens({ auth, tokens, users }) {
  const create = users.length > 0 && (() => askToCreate(auth, users));
  return html`<${ListCard} noun="token" columns=${COLUMNS} rows=${tokens} onCreate=${create} />`;
}

/** The console does not know the ID of a token that the user has pasted to sign in. */
function warningsOfRevoke({ id, user }) {
  if (isOwnToken(id)) return ["This is the token of your session, so you will be signed out."];
  if (sessionCredentials()?.id !== null || user !== state.user) return [];
  return ["You have signed in with a token. If it is this one, you will be signed out."];
}

function askToRevoke({ id, user }) {
  openDialog({
    title: `Revoke this token of ${nameLabel(user)}?`,
    text: "Programs that use it will be refused.",
    action: "Revoke",
    isDanger: true,
    warn: () => warningsOfRevoke({ id, user }),
    async run(_, { isRetry }) {
      await revokeToken(id, isRetry);
      notify("Revoked the token");
    },
  });
}

function askToCreate(auth, users) {
  // A token cannot create other tokens, and the console's session is one.
  const needsPassword = auth.enabled && sessionCredentials() !== null;
  if (needsPassword && users.find(({ name }) => name === auth.user)?.password === false) {
    const remedy = "Ask an administrator for a token or a password, or use a client certificate.";
    const text = `A token cannot create other tokens, and you have no password. ${remedy}`;
    return void openDialog({ title: "New token", text, cancel: "Close" });
  }
  const password = { type: "password", autocomplete: "current-password", isRequired: true };
  const creation = new TokenCreation();
  openDialog({
    title: "New token",
    fields: [
      { name: "user", Input: UserChoice, users, value: auth.user ?? users[0].name },
      { name: "purpose", label: "Purpose" },
      { name: "days", label: "Valid for (days)", value: "90", isRequired: true },
      ...(needsPassword ? [{ ...password, name: "password", label: "Your password" }] : []),
    ],
    action: "Create",
    onCancel: () => void creation.cancel(),
    async run({ user, purpose, days, password: given }, { signal }) {
      const isValid = Number(days) > 0 && Number(days) <= DAYS_MAX;
      if (!isValid) throw new Error("Enter a positive number of days, up to a hundred years.");
      const body = { user, purpose, ttl: Number(days) * DAY_SECONDS };
      const authorization = needsPassword ? basic(auth.user, given) : undefined;
      const token = await creation.create(body, { authorization, signal });
      openDialog({
        title: "Token created",
        text: "Copy it now. It cannot be shown again.",
        body: html`<input class="mono" aria-label="Token" readonly value=${token}
          onFocus=${({ target }) => target.select()} />`,
        cancel: "Done",
      });
    },
  });
}

function UserChoice({ users, value, set }) {
  return html`
    <label for="field-user">User</label>
    <select id="field-user" value=${value} onInput=${({ target }) => set(target.value)}>
      ${users.map(({ name }) => html`<option value=${name}>${nameLabel(name)}</option>`)}
    </select>
  `;
}
