/** The signed-in user, and the switch between read-only and editing. */
import { html } from "./html.js";
import { nameLabel } from "./bytes.js";
import { loadCodeEditor } from "./code-field.js";
import { discardDraft } from "./router.js";
import { sessionCredentials } from "./session.js";
import { signOut } from "./sign-in.js";
import { change, state } from "./store.js";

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
  const leave = () => discardDraft(() => void signOut());
  return html`
    <span class="user">${nameLabel(state.user)}</span>
    ${sessionCredentials() !== null && html`<button onClick=${leave}>Sign out</button>`}
  `;
}
