/** Signing in and out. */
import { html, useState } from "./html.js";
import { basic, namePath, request, sendDetached } from "./api.js";
import { toSentence } from "./format.js";
import { useAction } from "./hooks.js";
import { Problem } from "./problem.js";
import { beginSession, expectingRefusals, leaveSession, sessionCredentials } from "./session.js";
import { notify, state } from "./store.js";

const SESSION_SECONDS = 12 * 3_600;
/** Signing out waits at most this long for the token to be revoked. */
const SIGN_OUT_MS = 500;

/** Exchanges the password for a session token, so that the password is not stored. */
export async function signIn(name, password) {
  if (name.includes(":")) throw new Error("A user with a colon in the name needs a token.");
  const { id, user, token } = await request("/v1/tokens", {
    method: "POST",
    authorization: basic(name, password),
    body: { purpose: "console session", ttl: SESSION_SECONDS },
  });
  beginSession(user, { id, token });
}

/** A node does not reveal whether a user has a password, so each refusal gets the hint. */
function signInByForm(name, password) {
  return signIn(name, password).catch((error) => {
    if (error.status !== 401) throw error;
    throw new Error(`${toSentence(error.message)} A user without a password needs a token.`);
  });
}

async function signInWithToken(token) {
  if (!/^[!-~]+$/.test(token)) throw new Error("This is not a valid token.");
  const { user } = await request("/v1/auth", { authorization: `Bearer ${token}` });
  beginSession(user, { id: null, token });
}

/** Revokes the console's token. The session is dropped even if that fails. */
export function signOut() {
  const { sessionChanges } = state;
  const pause = new Promise((resolve) => setTimeout(resolve, SIGN_OUT_MS));
  return expectingRefusals(async () => {
    const revoked = revoke(sessionCredentials());
    await Promise.race([revoked, pause]);
    // A second click finds that the first has already ended the session.
    if (state.sessionChanges !== sessionChanges) return;
    leaveSession();
    const error = await revoked;
    if (error === null || error.status === 401 || !state.needsUser) return;
    notify(`The token could not be revoked: ${error.message}`, true);
  });
}

/** Resolves to the error, or to null. A token that the user has pasted stays valid. */
async function revoke({ id, token }) {
  if (id === null) return null;
  const options = { method: "DELETE", authorization: `Bearer ${token}` };
  return sendDetached(namePath("tokens", id), options).then(
    () => null,
    (error) => (error.code === "TOKEN_NOT_FOUND" ? null : error),
  );
}

export function SignIn() {
  const { signInReason } = state;
  const [edits, setEdits] = useState(0);
  const { run, isBusy, error } = useAction([edits]);
  const submit = (event) => {
    event.preventDefault();
    const { name, password, token } = Object.fromEntries(new FormData(event.target));
    const usesToken = token.trim() !== "" && event.target.querySelector("details").open;
    void run(() => (usesToken ? signInWithToken(token.trim()) : signInByForm(name, password)));
  };
  return html`
    <form class="card sign-in" onSubmit=${submit} onInput=${() => setEdits(edits + 1)}>
      <h1>Sign in</h1>
      <p class="hint">This cluster requires authentication. You stay signed in until you close this
        ${" "}tab, for at most 12 hours.</p>
      ${signInReason && html`<p class="problem warning" role="status">${signInReason}</p>`}
      <label for="name">User name</label>
      <input id="name" name="name" autocomplete="username" autofocus />
      <label for="password">Password</label>
      <input id="password" name="password" type="password" autocomplete="current-password" />
      <details>
        <summary>Use a token instead</summary>
        <input name="token" type="password" aria-label="Token" autocomplete="off" />
      </details>
      <${Problem} error=${error} />
      <button class="main" aria-disabled=${isBusy}>Sign in</button>
    </form>
  `;
}
