/** Shows whether authentication is enabled, and enables or disables it. */
import { html } from "./html.js";
import { findAccount, readUnchanged, ROOT, tokensLostBy } from "./accounts.js";
import { write } from "./api.js";
import { EditButton } from "./components.js";
import { openDialog } from "./dialog.js";
import { expectingRefusals } from "./session.js";
import { signIn } from "./sign-in.js";
import { change, notify } from "./store.js";

export const NEW_PASSWORD = { type: "password", autocomplete: "new-password" };
const ROOT_USER = { noun: "user", name: ROOT };

export function Authentication({ accounts }) {
  const { auth, isAdmin } = accounts;
  const { enabled } = auth;
  const limited = "You can see your own account. Only the root role can manage users.";
  const on = isAdmin ? "Clients must present credentials." : limited;
  const enable = () => askToEnable(accounts);
  return html`
    <section class="health ${enabled ? "green" : "amber"}">
      <span class="lamp" aria-hidden="true"></span>
      <div>
        <h1>Authentication is ${enabled ? "enabled" : "disabled"}</h1>
        <p>${enabled ? on : "Anyone who can reach a member has full access."}</p>
      </div>
      ${!enabled && html`<${EditButton} class="main" onClick=${enable}>Enable…<//>`}
      ${
        enabled &&
        isAdmin &&
        html`<${EditButton} class="danger" onClick=${askToDisable}>Disable…<//>`
      }
    </section>
  `;
}

function askToEnable(seen) {
  const root = findAccount(seen, ROOT_USER);
  const isRequired = !root?.roles.includes(ROOT);
  const kept = root?.password ? "root's password and tokens" : "root without a password";
  const hints = [
    !isRequired && `Leave it empty to keep ${kept}.`,
    root !== null && `A new password ${tokensLostBy(seen, ROOT)}`,
  ];
  const hint = hints.filter(Boolean).join(" ");
  const next = isRequired ? "You will be signed in as root." : "You may have to sign in.";
  openDialog({
    title: "Enable authentication?",
    text: `Clients without credentials will be refused. ${next}`,
    fields: [
      { ...NEW_PASSWORD, name: "password", label: "New password for root", isRequired, hint },
      { ...NEW_PASSWORD, name: "again", label: "Repeat the password", isRequired },
    ],
    action: "Enable",
    warn({ password }) {
      if (password !== "" || root.password) return [];
      return ["The user root has no password, so it needs a token or a certificate to sign in."];
    },
    async run({ password, again }, attempt) {
      if (password !== again) throw new Error("The passwords do not match.");
      await readUnchanged({ ...ROOT_USER, seen, isDestructive: password !== "" }, attempt);
      if (password === "") await write("PUT", "/v1/auth", { body: { enabled: true } });
      else await expectingRefusals(() => enableAndSignIn(password));
      notify("Authentication is enabled");
    },
  });
}

async function enableAndSignIn(password) {
  await write("PUT", "/v1/auth", { body: { enabled: true, password } });
  await signIn(ROOT, password);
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
