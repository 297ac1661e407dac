/** Compares a prefix at an earlier revision with its current state, and restores it. */
import { html, useRef, useState } from "./html.js";
import { keyLabel } from "./bytes.js";
import { Comparison } from "./comparison.js";
import { openDialog } from "./dialog.js";
import { count, plural } from "./format.js";
import { useRead, useSlice, useKeyedState } from "./hooks.js";
import { commit, listKeys, readKey, readKeys, scanKeys } from "./key-api.js";
import { PaneHead } from "./pane-header.js";
import { EditButton, Pager, Problem, Status } from "./components.js";
import { navigate } from "./router.js";
import { keysHash } from "./routes.js";
import { notify, redrawSoon, refresh, state } from "./store.js";
import { countError, diffKeys, restoreTxn, sizeError } from "./transactions.js";

const PAGE = 20;
/** The values of this many keys are in memory at once during a comparison. */
const BATCH = 100;

/** Returns the keys whose values differ, without their values, and the current revision. */
async function compare({ prefix, revision, onProgress }, signal) {
  const { revision: present } = await listKeys({ prefix, limit: 1 }, signal);
  const scan = async function* (at) {
    for await (const item of scanKeys({ prefix, revision: at }, signal)) {
      if (at === present) onProgress();
      yield item;
    }
  };
  const found = await Array.fromAsync(diffKeys(scan(revision), scan(present)));
  // A key may have been written again with the same value.
  const rewritten = found.filter(({ old, current }) => old && current).map(({ key }) => key);
  const equal = new Set();
  for (let at = 0; at < rewritten.length; at += BATCH) {
    const keys = rewritten.slice(at, at + BATCH);
    const sides = [revision, present].map((each) => readKeys(keys, each, signal));
    const [olds, currents] = await Promise.all(sides);
    for (const [place, { key, value }] of olds.entries()) {
      if (value === currents[place].value) equal.add(key);
    }
  }
  return { all: found.filter(({ key }) => !equal.has(key)), present };
}

export function Differences() {
  const { prefix, revision } = state.route;
  const scanned = useRef(0);
  const onProgress = () => {
    scanned.current += 1;
    redrawSoon();
  };
  const read = (signal) => {
    scanned.current = 0;
    return compare({ prefix, revision, onProgress }, signal);
  };
  const { data, error } = useRead(read, [prefix, revision, state.refreshes], null);
  const note = data && `Changes from revision ${revision} to ${data.present}`;
  return html`
    <${PaneHead} note=${note}>
      <a class="button" href=${keysHash({ prefix, revision })}>Show keys</a>
      <button onClick=${() => refresh()}>Compare again</button>
    <//>
    <${Problem} error=${error} />
    ${
      !data &&
      !error &&
      html`<p class="hint">Comparing… ${plural(scanned.current, "key")} scanned</p>`
    }
    ${data?.all.length === 0 && html`<p class="empty">There is no difference.</p>`}
    ${data?.all.length > 0 && html`<${List} ...${data} />`}
  `;
}

function List({ all, present }) {
  const { prefix, revision } = state.route;
  const { shown, pager } = useSlice(all, PAGE);
  const [excluded, setExcluded] = useKeyedState([revision, present], new Set());
  const selectedCount = all.length - excluded.size;
  const refusal = countError(selectedCount);
  const toggle = (key) => {
    const next = new Set(excluded);
    if (!next.delete(key)) next.add(key);
    setExcluded(next);
  };
  const toggleAll = () => setExcluded(new Set(excluded.size > 0 ? [] : all.map(({ key }) => key)));
  const selected = () => all.filter(({ key }) => !excluded.has(key));
  const isReady = refusal === null && selectedCount > 0;
  return html`
    <div class="toolbar">
      <label class="check">
        <input type="checkbox" checked=${excluded.size === 0} onChange=${toggleAll} />
        ${count(selectedCount)} of ${plural(all.length, "key")} selected
      </label>
      <${EditButton} class="main" disabled=${!isReady}
        onClick=${() => askToRestore(selected(), { prefix })}>
        Restore…
      <//>
    </div>
    <${Problem} error=${refusal} />
    <ul class="differences">
      ${shown.map((one) => {
        const label = keyLabel(one.key);
        return html`<li key=${one.key}>
          <input type="checkbox" aria-label="Restore ${label}" checked=${!excluded.has(one.key)}
            onChange=${() => toggle(one.key)} />
          <${Difference} difference=${one} present=${present} startsOpen=${all.length <= 3} />
        </li>`;
      })}
    </ul>
    <${Pager} label="differences" ...${pager} />
  `;
}

function kindOf({ old, current }) {
  return old === null ? "created" : current === null ? "deleted" : "changed";
}

function Difference({ difference, present, startsOpen }) {
  const [isOpen, setOpen] = useState(startsOpen);
  const kind = kindOf(difference);
  return html`
    <details open=${isOpen} onToggle=${({ target }) => setOpen(target.open)}>
      <summary>
        <span class="key">
          ${keyLabel(difference.key)}</span><span class="badge ${kind}">${kind}
        </span>
      </summary>
      ${
        isOpen &&
        html`<${Values} name=${difference.key} revisions=${[state.route.revision, present]} />`
      }
    </details>
  `;
}

function Values({ name, revisions }) {
  const read = (signal) => Promise.all(revisions.map((each) => readKey(name, each, signal)));
  const { data, error } = useRead(read, [name, revisions], null);
  if (data === undefined) return html`<${Status} data=${data} error=${error} />`;
  const [left, right] = data.map((item) => item?.value ?? null);
  return html`<${Comparison} left=${left} right=${right}
    titles=${[`Revision ${revisions[0]}`, "Current"]} />`;
}

/** Asks for confirmation, restores the old values, and navigates to the view `target`. */
export function askToRestore(differences, target) {
  const { revision } = state.route;
  const countOf = (kind) => differences.filter((one) => kindOf(one) === kind).length;
  const steps = [
    [countOf("changed"), (keys) => `Write the earlier value of ${keys}. The expiry is kept.`],
    [countOf("deleted"), (keys) => `Create ${keys} again, without a TTL or lease.`],
    [countOf("created"), (keys) => `Delete ${keys} that did not exist then.`],
  ];
  const lines = steps.flatMap(([number, text]) => (number > 0 ? text(plural(number, "key")) : []));
  openDialog({
    title: `Restore revision ${revision}?`,
    text: "This is one transaction. It fails if another client has changed any of these keys.",
    body: html`<ul class="steps">${lines.map((line) => html`<li>${line}</li>`)}</ul>`,
    action: "Restore",
    isDanger: true,
    async run() {
      const olds = await readKeys(
        differences.map(({ key }) => key),
        revision,
      );
      const transaction = restoreTxn(differences.map((one, at) => ({ ...one, old: olds[at] })));
      const refusal = sizeError(transaction);
      if (refusal !== null) throw new Error(refusal);
      if (!(await commit(transaction))) {
        throw new Error("Nothing was restored: a key has changed since the comparison.");
      }
      notify(`Restored ${plural(differences.length, "key")} to revision ${revision}`);
      navigate(keysHash(target));
    },
  });
}
