/** The console's entry point: the page layout and the view of each tab. */
import { html, render } from "./html.js";
import { LockButton, User } from "./access.js";
import { keyLabel } from "./bytes.js";
import { Cluster } from "./cluster.js";
import { Dialog } from "./dialog.js";
import { isProvisional } from "./failover.js";
import { keepFocus } from "./focus.js";
import { healthOf, OtherNodes } from "./health.js";
import { HideValues, restoreHiddenValues } from "./hidden-values.js";
import { periodically, useRead } from "./hooks.js";
import { Keys } from "./keys.js";
import { Leases } from "./leases.js";
import { startPolling } from "./poll.js";
import { readHistory } from "./revision-times.js";
import { navigate, startRouter } from "./router.js";
import { routeToHash, TABS } from "./routes.js";
import { SignIn } from "./sign-in.js";
import { change, onChange, state } from "./store.js";
import { Usage } from "./usage.js";
import { Users } from "./users.js";

/** The lag above which the console warns about its node. */
const LAG_MAX = "5s";

const VIEWS = {
  cluster: { title: "Cluster", View: Cluster },
  keys: { title: "Keys", View: Keys },
  usage: { title: "Usage", View: Usage },
  leases: { title: "Locks and leases", View: Leases },
  users: { title: "Users", View: Users },
};

function App() {
  const { needsUser, route, overview, problem } = state;
  // The first overview shows whether a sign-in is needed.
  const isKnown = overview !== null || problem !== null;
  // The replacement of a provisional page would discard what its user has typed.
  const SignInView = isProvisional ? null : SignIn;
  const View = needsUser ? SignInView : isKnown ? VIEWS[route.tab].View : null;
  return html`
    <${Header} />
    <main key=${state.sessionChanges}>
      ${(needsUser || route.tab !== "cluster") && html`<${Outage} />`}
      ${View && html`<${View} />`}
    </main>
    <${Footer} />
    <${Notice} />
    <${Dialog} />
  `;
}

function Notice() {
  const { text, isError, action } = state.notice ?? {};
  return html`<div class="notice ${isError ? "error" : ""}" role="status">
    ${text}
    ${
      action &&
      html`<button onClick=${action.run}>${action.title}</button>
        <button aria-label="Dismiss" onClick=${() => change({ notice: null })}>×</button>`
    }
  </div>`;
}

function Header() {
  const { needsUser, route } = state;
  const { tone, short } = healthOf(state);
  return html`
    <header class="top">
      <a class="brand" href="#/cluster">
        <svg viewBox="0 0 24 24" aria-hidden="true">
          <circle cx="12" cy="5" r="3.4" /><circle cx="5" cy="17.5" r="3.4" />
          <circle cx="19" cy="17.5" r="3.4" />
          <path d="M10.4 8 6.6 14.5M13.6 8l3.8 6.5M8.4 17.5h7.2" />
        </svg>
        Quorate
      </a>
      <nav class="tabs" aria-label="Sections">
        ${(needsUser ? [] : TABS).map((tab) => {
          const current = tab === route.tab ? "page" : null;
          const hash = routeToHash({ tab });
          return html`<a href=${hash} aria-current=${current}>${VIEWS[tab].title}</a>`;
        })}
      </nav>
      ${
        !needsUser &&
        html`<div class="session">
          <a class="pill ${tone}" href="#/cluster"><span class="lamp"></span>${short}</a>
          <${HideValues} />
          <${LockButton} />
          <${User} />
        </div>`
      }
    </header>
  `;
}

/** Warns that the data on other tabs may be out of date. */
function Outage() {
  const { tone, title, text } = healthOf(state);
  if (tone !== "red") return state.overview && html`<${Lag} />`;
  return html`<div class="banner" role="status"><b>${title}.</b> ${text} <${OtherNodes} /></div>`;
}

/** A node can be behind although it reaches a majority. */
function Lag() {
  const node = state.overview.answered_by;
  const read = (signal) => readHistory({ max_stale: LAG_MAX }, signal);
  const { error } = useRead(read, node, periodically());
  if (error?.code !== "TOO_STALE") return null;
  return html`<div class="banner" role="status">
    <b>${node} is behind.</b> Data may be out of date.
  </div>`;
}

function Footer() {
  const { needsUser, overview, origin } = state;
  const node = overview?.members.find(({ name }) => name === overview.answered_by);
  return html`<footer class="foot">
    ${
      node &&
      html`<span>Connected to ${node.name}${node.version && `, version ${node.version}`}</span>`
    }
    ${overview && html`<span>Cluster ID ${overview.cluster.id}</span>`}
    <a href="${origin}/docs">API reference</a>
    ${!needsUser && html`<span class="keyboard">Press <kbd>/</kbd> to search keys</span>`}
  </footer>`;
}

function titleOf({ route, needsUser }) {
  if (needsUser) return "Sign in";
  if (route.tab === "cluster") return healthOf(state).title;
  return (route.tab === "keys" && keyLabel(route.key ?? route.prefix)) || VIEWS[route.tab].title;
}

document.addEventListener("keydown", (event) => {
  const [target] = event.composedPath();
  const isTyping = target.isContentEditable || /^(INPUT|TEXTAREA|SELECT)$/.test(target.tagName);
  if (event.key !== "/" || isTyping || event.ctrlKey || event.metaKey) return;
  if (state.dialog !== null || state.needsUser) return;
  event.preventDefault();
  if (state.route.tab !== "keys") navigate("#/keys");
  // The view is drawn in a microtask.
  queueMicrotask(() => document.getElementById("search")?.focus());
});

document.body.replaceChildren();
onChange(() => {
  document.title = `${titleOf(state)} · Quorate`;
  render(html`<${App} />`, document.body);
});
keepFocus();
restoreHiddenValues();
startRouter();
void startPolling();
