/** Selects the time or revision that the Keys tab shows. The bar appears only on request. */
import { html, useLayoutEffect, useRef, useState } from "./html.js";
import { Problem } from "./components.js";
import { localInput, parseLocalInput } from "./format.js";
import { useKeyedState } from "./hooks.js";
import { reachOf, readHistory, timeOfRevision } from "./revision-times.js";
import { navigate } from "./router.js";
import { keysHash } from "./routes.js";
import { change, state } from "./store.js";

export function GoToTime() {
  if (state.route.revision !== null) return null;
  return html`<button aria-expanded=${String(state.isTimeBarOpen)}
    onClick=${() => change({ isTimeBarOpen: !state.isTimeBarOpen })}>Go to a time…</button>`;
}

function show(revision) {
  const { route } = state;
  navigate(keysHash({ ...route, revision, view: revision === null ? null : route.view }));
}

function close() {
  change({ isTimeBarOpen: false });
  if (state.route.revision !== null) show(null);
}

/** `history` is a response of `readHistory`, or undefined. */
export function TimeBar({ history }) {
  const { route, minRevision } = state;
  /** `{ time }` or `{ revision }` as the user has typed or dragged it, before it is applied. */
  const [pending, setPending] = useKeyedState(route.revision, {});
  const [error, setError] = useKeyedState([route.revision, pending], null);
  const [openedAt] = useState(Date.now);
  const input = useRef(null);
  useLayoutEffect(() => {
    if (route.revision === null) input.current.focus();
  }, []);
  const newest = Math.max(history?.current_revision ?? 1, minRevision ?? 1);
  const oldest = Math.min(newest, history?.oldest_revision ?? 1);
  const revision = pending.revision === undefined ? route.revision : Number(pending.revision);
  const isValid = Number.isSafeInteger(revision) && revision > 0;
  const time = isValid ? timeOfRevision(revision) : openedAt;
  const submit = async (event) => {
    event.preventDefault();
    try {
      if (pending.revision !== undefined) return show(revision || null);
      if (pending.time === undefined) return undefined;
      const at = parseLocalInput(pending.time).toISOString();
      return show((await readHistory({ at, min_revision: minRevision })).revision);
    } catch (failure) {
      const isOld = failure.code === "REVISION_COMPACTED" && history !== undefined;
      if (isOld) return setError(`The history reaches back only to ${reachOf(history)}.`);
      const isAhead = failure.code === "REVISION_IN_FUTURE";
      return setError(isAhead ? "This time is in the future." : failure);
    }
  };
  const onRevision = ({ target }) => setPending({ revision: target.value });
  const slide = ({ target }) => show(Number(target.value) >= newest ? null : Number(target.value));
  const isPast = route.revision !== null;
  return html`
    <form class="revisions ${isPast ? "past" : ""}" aria-label="Go to a time" onSubmit=${submit}>
      <label for="time">Time</label>
      <input id="time" type="datetime-local" step="1" ref=${input}
        value=${pending.time ?? (time === null ? "" : localInput(time))}
        onInput=${({ target }) => setPending({ time: target.value })} />
      <small class="zone">${Intl.DateTimeFormat().resolvedOptions().timeZone}</small>
      <label for="revision">Revision</label>
      <input id="revision" inputmode="numeric" pattern=" *[1-9][0-9]{0,15} *" autocomplete="off"
        placeholder=${pending.time === undefined ? "Current" : ""} onInput=${onRevision}
        value=${pending.revision ?? (pending.time === undefined ? route.revision : null) ?? ""} />
      <button>Show</button>
      <span class="range">
        <span>${history && reachOf(history)}</span>
        <input type="range" aria-label="Go back in time" min=${oldest} max=${newest}
          value=${revision || newest} onInput=${onRevision} onChange=${slide} />
        <span>now</span>
      </span>
      <button type="button" class=${isPast ? "main" : ""} onClick=${close}>
        ${isPast ? "Back to current" : "Close"}
      </button>
      <${Problem} error=${error} />
    </form>
  `;
}
