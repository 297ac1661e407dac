/** Selects the time or revision that the Keys tab shows. The bar appears only on request. */
import { html, useLayoutEffect, useRef, useState } from "./html.js";
import { Problem } from "./problem.js";
import { localInput, parseLocalInput } from "./format.js";
import { useAction, useKeyedState } from "./hooks.js";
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
  const view = revision === null ? null : route.view;
  navigate(keysHash({ ...route, revision, view, select: null }));
}

function close() {
  change({ isTimeBarOpen: false });
  if (state.route.revision !== null) show(null);
}

/** Resolves to the revision at a local time. */
async function revisionAt(time, history) {
  const at = parseLocalInput(time).toISOString();
  try {
    return (await readHistory({ at, min_revision: state.minRevision })).revision;
  } catch (cause) {
    if (cause.code === "REVISION_IN_FUTURE")
      throw new Error("This time is in the future.", { cause });
    if (cause.code !== "REVISION_COMPACTED" || history === undefined) throw cause;
    throw new Error(`The history reaches back only to ${reachOf(history)}.`, { cause });
  }
}

/** `history` is a response of `readHistory`, or undefined. */
export function TimeBar({ history }) {
  const { route, minRevision } = state;
  /** `{ time }` or `{ revision }` as the user has typed or dragged it, before it is applied. */
  const [pending, setPending] = useKeyedState(route.revision, {});
  const { run, error } = useAction([route.revision, pending.time, pending.revision]);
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
  const submit = (event) => {
    event.preventDefault();
    if (pending.revision !== undefined) show(revision || null);
    else if (pending.time !== undefined) {
      void run(async () => {
        const found = await revisionAt(pending.time, history);
        // The user may have opened another view meanwhile.
        if (state.route === route) show(found);
      });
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
