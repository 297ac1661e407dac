/** The health of the cluster, and how many more members can fail. */
import { html } from "./html.js";
import { originOf } from "./failover.js";
import { sameViewAt } from "./hidden-values.js";
import { timeOfDay, NONE, plural, toSentence, duration } from "./format.js";
import { Facts } from "./components.js";
import { leaderOf, state } from "./store.js";

/** Returns `{ tone, short, title, text }`. */
export function healthOf({ overview, problem, heardAt, origin }) {
  if (problem !== null) {
    const node = overview?.answered_by ?? new URL(origin).host;
    const offline = { tone: "red", short: "Disconnected" };
    if (problem.code !== "NO_RESPONSE") {
      return { ...offline, title: `${node} is unavailable`, text: toSentence(problem.message) };
    }
    const age = duration(Date.now() - heardAt);
    const last = `The last response was ${age} ago, at ${timeOfDay(heardAt)}.`;
    const text = overview === null ? "Retrying every second." : last;
    return { ...offline, title: `${node} is not responding`, text };
  }
  if (overview === null) {
    return { tone: "grey", short: "Connecting", title: "Connecting", text: "" };
  }
  const { health, members } = overview;
  if (health.state === "no_majority") {
    const text = `${toSentence(health.text)} Data may be out of date, and writes will fail.`;
    return { tone: "red", short: "No quorum", title: "No quorum", text };
  }
  if (health.state === "degraded") {
    const text = toSentence(health.text);
    return { tone: "amber", short: "Degraded", title: "The cluster is degraded", text };
  }
  const all = members.length === 1 ? "The only member is" : `All ${members.length} members are`;
  const tolerance = health.may_fail === 0 ? "no failure" : plural(health.may_fail, "failure");
  const text = `${all} reachable. The cluster can tolerate ${tolerance}.`;
  return { tone: "green", short: "Healthy", title: "The cluster is healthy", text };
}

export function Health() {
  const { tone, title, text } = healthOf(state);
  return html`
    <section class="health ${tone}">
      <span class="lamp" aria-hidden="true"></span>
      <div>
        <h1 aria-live="polite">${title}</h1>
        <p>${text} <${OtherNodes} /></p>
      </div>
      <${Leadership} />
    </section>
  `;
}

function Leadership() {
  const { overview, problem } = state;
  if (overview === null || problem !== null) return null;
  const { term, leader_for_ms: forMs } = overview.cluster;
  const leader = leaderOf(overview);
  const facts = [
    ["Leader", leader ?? "None"],
    ["Elected", leader === null || forMs === null ? NONE : `${duration(forMs)} ago`],
    ["Term", term],
  ];
  return html`<${Facts} facts=${facts} />`;
}

/** Links to the same view on other members, shown when automatic failover is not possible. */
export function OtherNodes() {
  const { overview, problem, movesTo } = state;
  if (problem !== null && movesTo !== null) {
    return html`<span class="others">
      The other members do not accept this page. Copy your unsaved changes, and${" "}
      <a href=${sameViewAt(movesTo)}>open another member</a>.
    </span>`;
  }
  const others = (overview?.members ?? []).filter((member) => {
    return member.name !== overview.answered_by && originOf(member) !== null;
  });
  if (problem === null || others.length === 0) return null;
  return html`
    <span class="others">
      Try another member:
      ${others.map((one) => html` <a href=${sameViewAt(originOf(one))}>${one.name}</a>`)}
    </span>
  `;
}
