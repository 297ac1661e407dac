/** Signing in and out, and the switch between read-only and editing. */
import { html, useState } from "./html.js";
import { hasSession, signIn, signInWithToken, signOut } from "./api.js";
import { nameLabel } from "./bytes.js";
import { loadCodeEditor } from "./code-field.js";
import { Problem } from "./components.js";
import { poll } from "./poll.js";
import { discardDraft } from "./router.js";
import { change, notify, state } from "./store.js";

export function LockButton() {
  const { isUnlocked } = state;
  // Preload the editor, because the node that serves this page may be down when it is needed.
  if (isUnlocked) void loadCodeEditor();
  const toggle = () => change({ isUnlocked: !isUnlocked });
  return html`
    <button class="lock" role="switch" aria-checked=${isUnlocked} onClick=${toggle}>
      <span class="slider" aria-hidden="true"></span>Editing
    </button>
  `;
}

export function User() {
  if (state.user === null) return null;
  const onError = ({ message }) => notify(`The token could not be revoked: ${message}`, true);
  const leave = () => discardDraft(() => void signOut().catch(onError));
  return html`
    <span class="user">${nameLabel(state.user)}</span>
    ${hasSession() && html`<button onClick=${leave}>Sign out</button>`}
  `;
}

export function SignIn() {
  const [problem, setProblem] = useState(null);
  const submit = async (event) => {
    event.preventDefault();
    const { name, password, token } = Object.fromEntries(new FormData(event.target));
    try {
      await (token.trim() ? signInWithToken(token.trim()) : signIn(name, password));
      await poll();
    } catch (error) {
      setProblem(error);
    }
  };
  return html`
    <form class="card sign-in" onSubmit=${submit}>
      <h1>Sign in</h1>
      <p class="hint">This cluster requires authentication. You stay signed in until you close this
        ${" "}tab, for at most 12 hours.</p>
      <label for="name">User name</label>
      <input id="name" name="name" autocomplete="username" autofocus />
      <label for="password">Password</label>
      <input id="password" name="password" type="password" autocomplete="current-password" />
      <details>
        <summary>Use a token instead</summary>
        <input name="token" type="password" aria-label="Token" autocomplete="off" />
      </details>
      <${Problem} error=${problem} />
      <button class="main">Sign in</button>
    </form>
  `;
}
