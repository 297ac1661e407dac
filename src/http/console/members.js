/** The table of members, with buttons that transfer leadership. */
import { html } from "./html.js";
import { write } from "./api.js";
import { originOf } from "./failover.js";
import { bytes, count, millis, NONE, toSentence, duration } from "./format.js";
import { EditButton, Table } from "./components.js";
import { notify, roleOf, state } from "./store.js";

/** Values above these thresholds are highlighted. */
const SLOW_MS = 100;
const FAR_BEHIND = 1_000;

function marked(text, isHigh) {
  return isHigh ? html`<span class="high">${text}</span>` : text;
}

const COLUMNS = [
  ["Member", (member) => html`<${Name} member=${member} />`],
  ["Lag", ({ lag, reachable }) => marked(count(lag), reachable && lag > FAR_BEHIND), "number"],
  ["Round trip", ({ round_trip_ms: ms }) => millis(ms), "number"],
  ["Disk sync", ({ fsync_ms: ms }) => marked(millis(ms), ms > SLOW_MS), "number"],
  ["Event loop", ({ loop_delay_ms: ms }) => marked(millis(ms), ms > SLOW_MS), "number"],
  ["Memory", ({ memory_bytes: size }) => bytes(size), "number"],
  ["Disk", ({ disk_bytes: size }) => bytes(size), "number"],
  ["Version", ({ version }) => version ?? NONE, "number"],
  ["", transferButton, "action"],
];

export function Members() {
  const { overview, problem } = state;
  if (overview === null) return null;
  return html`
    <section class="card members ${problem === null ? "" : "old"}" aria-label="Members">
      <${Table} columns=${COLUMNS} rows=${overview.members} keyOf=${({ name }) => name} />
    </section>
  `;
}

function Name({ member }) {
  const { name, votes, reachable, heard_ms: heardMs } = member;
  const role = roleOf(member);
  const origin = originOf(member);
  const isConnected = name === state.overview.answered_by;
  const notes = [
    role,
    !votes && role !== "learner" && "non-voting",
    isConnected && "connected",
    !reachable && heardMs !== null && `last seen ${duration(heardMs)} ago`,
  ];
  return html`
    <span class="dot ${role} ${member.lag > FAR_BEHIND ? "behind" : ""}" aria-hidden="true"></span>
    ${origin === null || isConnected ? name : html`<a href="${origin}/ui">${name}</a>`}
    <small>${notes.filter(Boolean).join(", ")}</small>
  `;
}

function transferButton(member) {
  if (!member.votes || roleOf(member) !== "follower") return null;
  return html`<${EditButton} onClick=${() => transferTo(member.name)}>Make leader<//>`;
}

async function transferTo(target) {
  try {
    const { leader } = await write("POST", "/v1/cluster/leader", { body: { target } });
    notify(`${leader} is now the leader`);
  } catch (error) {
    notify(toSentence(error.message), true);
  }
}
