/** A diagram of the members and the traffic between them: log entries or votes. */
import { html, useEffect, useRef } from "./html.js";
import { millis } from "./format.js";
import { animate, leaderOf, roleOf, state } from "./store.js";

const CENTER = { x: 220, y: 160 };
const RADIUS = { x: 148, y: 100 };
const NODE = 30;
/** Elections are too quick to see, so the diagram shows each one for this long. */
const ELECTION_SHOWN_MS = 6_000;
const DOT_GAP = 16;

export function Ring() {
  const { overview } = state;
  const canvas = useRef(null);
  useEffect(() => moveDots(canvas), []);
  const places = positionsOf(overview?.members ?? []);
  const isOld = state.problem !== null;
  return html`
    <section class="card ring ${isOld ? "old" : ""}">
      <h2>Replication</h2>
      <svg ref=${canvas} viewBox=${boxOf(places)} role="img" aria-label=${labelOf(overview)}>
        ${linksOf(places).map((link) => html`<${Link} ...${link} />`)}
        <${Middle} />
        ${places.map((place) => html`<${Node} key=${place.member.name} ...${place} />`)}
      </svg>
    </section>
  `;
}

function labelOf(overview) {
  const leader = leaderOf(overview);
  return leader ? `${leader} is the leader` : "There is no leader";
}

/** Returns a viewBox that tightly fits the nodes and their labels. */
function boxOf(places) {
  const all = places.length === 0 ? [CENTER.y] : places.map(({ y }) => y);
  const top = Math.min(...all) - NODE - 12;
  return `0 ${top} ${2 * CENTER.x} ${Math.max(...all) + NODE + 30 - top}`;
}

/** Places members clockwise from the top by name, so that elections do not move them. */
function positionsOf(members) {
  const { x: width, y: height } = members.length === 1 ? { x: 0, y: 0 } : RADIUS;
  const sorted = members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  return sorted.map((member, at) => {
    const angle = (2 * Math.PI * at) / members.length - Math.PI / 2;
    const x = CENTER.x + width * Math.cos(angle);
    return { member, x, y: CENTER.y + height * Math.sin(angle) };
  });
}

function isElecting() {
  const { electedAt } = state;
  return electedAt !== null && Date.now() - electedAt < ELECTION_SHOWN_MS;
}

/** The leader sends its log to the others. After an election, their votes go to it. */
function linksOf(places) {
  const name = leaderOf(state.overview);
  const leader = places.find(({ member }) => member.name === name);
  if (leader === undefined) {
    return places.flatMap((from, at) => {
      return places.slice(at + 1).map((to) => ({ from, to, kind: "idle", text: "" }));
    });
  }
  const others = places.filter((place) => place !== leader);
  return others.map((other) => {
    if (!other.member.reachable) return { from: leader, to: other, kind: "cut", text: "" };
    if (isElecting()) return { from: other, to: leader, kind: "vote", text: "votes" };
    return { from: leader, to: other, kind: "log", text: roundTripOf(leader.member, other.member) };
  });
}

/** Formats a link's round-trip time, which the responding node knows only for its own links. */
function roundTripOf(...ends) {
  const own = state.overview.answered_by;
  if (!ends.some(({ name }) => name === own)) return "";
  const ms = ends.find(({ name }) => name !== own).round_trip_ms;
  return ms === null ? "" : millis(ms);
}

function Link({ from, to, kind, text }) {
  const at = { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 };
  // Put the label beside the line, away from the center.
  const side = at.x < CENTER.x - 4 ? -1 : 1;
  const isFlat = Math.abs(from.y - to.y) < 40;
  const label = isFlat ? { x: at.x, y: at.y + 20 } : { x: at.x + side * 14, y: at.y - 6 };
  const anchor = isFlat ? "middle" : side < 0 ? "end" : "start";
  const ends = { x1: from.x, y1: from.y, x2: to.x, y2: to.y };
  return html`
    <g class="link ${kind}">
      <line class="track" ...${ends} />
      ${(kind === "log" || kind === "vote") && html`<line class="dots" ...${ends} />`}
      ${text && html`<text x=${label.x} y=${label.y} text-anchor=${anchor}>${text}</text>`}
    </g>
  `;
}

function middleOf(overview) {
  const leader = leaderOf(overview);
  if (leader !== null) {
    return isElecting() ? [`${leader} was elected`, `term ${overview.cluster.term}`] : ["", ""];
  }
  if (overview.health.state === "no_majority") return ["No quorum", "no leader"];
  return ["No leader", "election in progress"];
}

function Middle() {
  const { overview } = state;
  if (overview === null || overview.members.length < 3) return null;
  const [title, text] = middleOf(overview);
  const y = CENTER.y + 12;
  return html`
    <g class="middle" text-anchor="middle">
      <text class="title" x=${CENTER.x} y=${y}>${title}</text>
      <text x=${CENTER.x} y=${y + 17}>${text}</text>
    </g>
  `;
}

function Node({ member, x, y }) {
  const { name, lag, votes } = member;
  const role = roleOf(member);
  const isBehind = role === "follower" && lag > 100;
  const text = isBehind ? `${lag} behind` : role;
  const isNew = role === "leader" && isElecting();
  const kinds = `${role} ${votes ? "" : "learner"} ${isBehind ? "behind" : ""}`;
  return html`
    <g class="node ${kinds}" transform="translate(${x} ${y})">
      ${isNew && html`<circle class="halo" r=${NODE + 9} />`}
      <circle r=${NODE} />
      <text class="name" text-anchor="middle" y="5">${name}</text>
      <text class="role" text-anchor="middle" y=${NODE + (isNew ? 26 : 17)}>${text}</text>
    </g>
  `;
}

/** Moves the dots in coarse steps. A CSS animation would repaint sixty times a second. */
function moveDots(canvas) {
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return undefined;
  let at = 0;
  return animate(() => {
    if (document.hidden || state.problem !== null) return;
    const writes = state.overview?.rates.writes_per_s ?? 0;
    at = (at + Math.min(4, 1 + Math.log10(1 + writes))) % DOT_GAP;
    canvas.current?.style.setProperty("--dots", `${-at}`);
  });
}
