/** The Cluster tab, with the size of the store and the download of a backup. */
import { html } from "./html.js";
import { send } from "./api.js";
import { Charts } from "./charts.js";
import { Events } from "./events.js";
import { bytes, count, duration } from "./format.js";
import { Health } from "./health.js";
import { periodically, useRead } from "./hooks.js";
import { Members } from "./members.js";
import { Card, Facts, saveFile } from "./components.js";
import { ClusterQuota } from "./quotas.js";
import { reachOf, readHistory, Time } from "./revision-times.js";
import { Ring } from "./ring.js";
import { withinSession } from "./session.js";
import { change, notify, redrawSoon, state } from "./store.js";

export function Cluster() {
  return html`
    <${Health} />
    <${Charts} />
    <div class="panels"><${Ring} /><${Events} /><${Storage} /></div>
    <${Members} />
  `;
}

function Storage() {
  const store = state.overview?.store;
  const history = useRead((signal) => readHistory({}, signal), [], periodically()).data;
  if (store === undefined) return null;
  const { last_backup: last } = store;
  const received = state.backupBytes;
  const revision = html`${history?.revision ?? store.revision}
    ${history?.time && html` <small><${Time} at=${history.time} /></small>`}`;
  const reach = history && html` <small>since ${reachOf(history)}</small>`;
  const facts = [
    ["Keys", count(store.keys)],
    ["Revision", revision],
    ["Data", bytes(store.key_bytes)],
    ["History", html`${bytes(store.history_bytes)}${reach}`],
    ["Watches", count(store.watchers)],
    ["Scheduled backup", last === null ? "None" : `${duration(Date.now() - new Date(last))} ago`],
  ];
  return html`
    <${Card} title="Storage" kind="storage"
      actions=${html`<a href="#/usage">See usage</a>`}>
      <${ClusterQuota} title="Quota" />
      <${Facts} facts=${facts} kind="rows" />
      <button aria-disabled=${received !== null} onClick=${downloadBackup}>
        ${received === null ? "Download backup" : `Downloading… ${bytes(received)}`}
      </button>
    <//>
  `;
}

/**
 * A link cannot carry the token, so the response is streamed into a Blob. The browser keeps that
 * outside the page's heap. A response that is cut off fails, so no partial file is saved.
 */
async function downloadBackup() {
  if (state.backupBytes !== null) return;
  change({ backupBytes: 0 });
  try {
    const response = await send("/v1/admin/backup");
    const counter = new TransformStream({
      transform(chunk, output) {
        state.backupBytes += chunk.length;
        redrawSoon();
        output.enqueue(chunk);
      },
    });
    const received = new Response(response.body.pipeThrough(counter)).blob();
    const blob = await withinSession(received).catch(() => {
      throw new Error(`it was cut off after ${bytes(state.backupBytes)}. No file was saved.`);
    });
    const name = `quorate-${response.headers.get("quorate-revision")}.backup`;
    saveFile(name, blob);
    notify(`Downloaded ${name} (${bytes(blob.size)})`);
  } catch (error) {
    notify(`The backup failed: ${error.message}`, true);
  }
  change({ backupBytes: null });
}
