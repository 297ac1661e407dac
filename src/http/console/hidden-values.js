/** The switch that hides values until the user opens one. The browser remembers it. */
import { html } from "./html.js";
import { navigate } from "./router.js";
import { parseRoute, routeToHash } from "./routes.js";
import { change, state } from "./store.js";

const STORAGE_KEY = "quorate.hide-values";
/** Each member has its own storage in the browser, so a link to another carries the setting. */
const PARAMETER = "hide-values";

function setHidden(hidesValues) {
  change({ hidesValues });
  localStorage.setItem(STORAGE_KEY, String(hidesValues));
}

/** Reads the setting, and follows its changes in other tabs. */
export function restoreHiddenValues() {
  const read = () => change({ hidesValues: localStorage.getItem(STORAGE_KEY) === "true" });
  read();
  addEventListener("storage", read);
  if (!location.hash.split(/[?&]/).includes(PARAMETER)) return;
  setHidden(true);
  history.replaceState(history.state, "", routeToHash(parseRoute(location.hash)));
}

/** The URL of the current view at another member, which does not know the user's selection. */
export function sameViewAt(origin) {
  const { route } = state;
  const hash = routeToHash({ ...route, select: route.view === "compare" ? "none" : null });
  if (!state.hidesValues) return `${origin}/ui${hash}`;
  return `${origin}/ui${hash}${hash.includes("?") ? "&" : "?"}${PARAMETER}`;
}

export function HideValues() {
  const toggle = ({ target }) => {
    const { route, draft } = state;
    setHidden(target.checked);
    const showsValue = route.key !== null && route.view !== "history" && draft === null;
    if (target.checked && showsValue) navigate(routeToHash({ ...route, view: null }));
  };
  return html`<label class="check hide-values">
    <input type="checkbox" checked=${state.hidesValues} onChange=${toggle} />Hide values
  </label>`;
}

export function unlessHidden(content) {
  return state.hidesValues ? html`<span role="img" aria-label="Hidden">••••••</span>` : content;
}
