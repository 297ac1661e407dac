/** Follows the browser's history, and asks before a navigation discards a draft. */
import { openDialog } from "./dialog.js";
import { isModified } from "./draft.js";
import { routeToHash, parseRoute } from "./routes.js";
import { change, state } from "./store.js";

/** The position of the current view in the history. Each entry stores its own. */
let position = 0;

export function startRouter() {
  position = history.state?.position ?? 0;
  history.replaceState({ ...history.state, position }, "");
  change({ route: parseRoute(location.hash) });
  addEventListener("popstate", follow);
  addEventListener("beforeunload", (event) => {
    if (isModified(state.draft)) event.preventDefault();
  });
}

export function navigate(hash) {
  location.hash = hash;
}

/** Like `navigate`, but keeps the draft. */
export function navigateWithDraft(hash) {
  position += 1;
  history.pushState({ position }, "", hash);
  change({ route: parseRoute(hash) });
}

/** Changes the URL of the current view, and saves `view` with it, which outlasts a reload. */
export function replaceRoute(route, view) {
  // The browser may have left the view already, and not have reported that yet.
  if (routeToHash(parseRoute(location.hash)) !== routeToHash(state.route)) return;
  history.replaceState({ position, view }, "", routeToHash(route));
  change({ route });
}

/** What `replaceRoute` has saved for the current entry of the browser's history, or null. */
export function savedView() {
  return history.state?.view ?? null;
}

function follow() {
  const route = parseRoute(location.hash);
  const isSame = routeToHash(route) === routeToHash(state.route);
  if (history.state === null) history.replaceState({ position: position + (isSame ? 0 : 1) }, "");
  const target = history.state.position;
  if (isSame) {
    position = target;
    return;
  }
  discardDraft(
    () => {
      position = target;
      change({ route });
    },
    () => {
      const steps = position - history.state.position;
      if (steps !== 0) history.go(steps);
    },
  );
}

/** Drops the draft and calls `proceed`. Asks first if the draft has unsaved changes. */
export function discardDraft(proceed = () => {}, onCancel = () => {}) {
  const run = () => {
    change({ draft: null });
    return proceed();
  };
  if (!isModified(state.draft)) return run();
  openDialog({
    title: "Discard unsaved changes?",
    text: "Your changes to this key have not been saved.",
    action: "Discard changes",
    cancel: "Keep editing",
    isDanger: true,
    run,
    onCancel,
  });
}
