/**
 * The notation of scripts: `index@term` is a log position, and `n1@3→n2 append …` a message of term
 * 3. An entry is `4@2` (a no-op), `4@2:a` (a command), `4@2:{n1,n2}` (a configuration;
 * `{n1,n2|n2,n3+n4}` is joint and has the learner n4), or `4@2:n3?x` (a recovery request of n3 with
 * incarnation x).
 */
import { byteString, byteStringToBytes } from "../../../src/lib/bytes.ts";
import { type Entry, makeEntry } from "../../../src/core/raft/entry.ts";
import type { MemberChange } from "../../../src/core/raft/change.ts";
import {
  configurationOf,
  decodeConfiguration,
  encodeConfiguration,
} from "../../../src/core/raft/membership.ts";
import type { MessageBody, Message } from "../../../src/core/raft/message.ts";
import type { ChangeRefusal } from "../../../src/core/raft/reconfigure.ts";
import { decodeRecoveryRequest, encodeRecoveryRequest } from "../../../src/core/raft/entry.ts";
import {
  asIndex,
  asTerm,
  type ClusterTime,
  type Configuration,
  type NodeId,
  type Position,
} from "../../../src/core/raft/types.ts";

/** Entries written in a script are this far apart in cluster time. */
const ENTRY_MS = 1000;

export type Fields = ReadonlyMap<string, string>;

/** Splits at `separator`, but not inside braces. */
export function splitOutside(text: string, separator: string): string[] {
  const parts: string[] = [];
  let depth = 0;
  let part = "";
  for (const char of text) {
    if (char === "{") depth += 1;
    if (char === "}") depth -= 1;
    if (char === separator && depth === 0) {
      parts.push(part);
      part = "";
    } else {
      part += char;
    }
  }
  parts.push(part);
  return parts.filter((item) => item !== "");
}

export function parseNodes(text: string): readonly NodeId[] {
  return splitOutside(text, ",") as NodeId[];
}

export function parseConfiguration(text: string): Configuration {
  const match = /^\{([^|+}]*)(?:\|([^+}]*))?(?:\+([^}]*))?\}$/.exec(text);
  if (match === null) throw new Error(`not a configuration: ${text}`);
  const [, voters = "", outgoing = "", learners = ""] = match;
  return configurationOf({
    voters: parseNodes(voters),
    outgoing: parseNodes(outgoing),
    learners: parseNodes(learners),
  });
}

export function showConfiguration(config: Configuration): string {
  const outgoing = config.outgoing.length > 0 ? `|${config.outgoing.join()}` : "";
  const learners = config.learners.length > 0 ? `+${config.learners.join()}` : "";
  return `{${config.voters.join()}${outgoing}${learners}}`;
}

/** `+n4` adds a learner, `++n4` one that joins, `^n4` promotes, `_n4` demotes, `-n4` removes. */
export function parseChange(text: string): MemberChange {
  const match = /^(\+\+|[+^_-])([^@]+)(?:@(.*))?$/.exec(text);
  if (match === null) throw new Error(`not a change: ${text}`);
  const [, sign, name = "", incarnation = ""] = match;
  const id = name as NodeId;
  if (sign === "^") return { type: "promote", id };
  if (sign === "_") return { type: "demote", id };
  if (sign === "-") return { type: "remove", id };
  return { type: "add", id, peerUrl: "", incarnation, isJoining: sign === "++" };
}

export function showRefusal(refusal: ChangeRefusal): string {
  if (refusal.refused === "problem") return `${refusal.problem} ${refusal.id ?? ""}`.trimEnd();
  return "ids" in refusal ? `${refusal.refused} ${refusal.ids.join()}` : refusal.refused;
}

export function parsePosition(text: string): Position {
  const match = /^(\d+)@(\d+)$/.exec(text);
  if (match === null) throw new Error(`invalid log position: ${text}`);
  return { index: asIndex(Number(match[1])), term: asTerm(Number(match[2])) };
}

export function showPosition(position: Position): string {
  return `${position.index}@${position.term}`;
}

export function parseEntry(text: string): Entry {
  const colon = text.indexOf(":");
  const position = parsePosition(colon < 0 ? text : text.slice(0, colon));
  const time = (position.index * ENTRY_MS) as ClusterTime;
  if (colon < 0) return makeEntry({ ...position, time, kind: "noop", data: new Uint8Array(0) });
  const content = text.slice(colon + 1);
  if (content.includes("?")) {
    const [id = "", incarnation = ""] = content.split("?");
    const data = encodeRecoveryRequest({ id: id as NodeId, incarnation });
    return makeEntry({ ...position, time, kind: "recovery", data });
  }
  if (!content.startsWith("{")) {
    return makeEntry({ ...position, time, kind: "command", data: byteStringToBytes(content) });
  }
  const data = encodeConfiguration(parseConfiguration(content));
  return makeEntry({ ...position, time, kind: "config", data });
}

export function parseEntries(text: string): readonly Entry[] {
  return splitOutside(text, ",").map(parseEntry);
}

export function showEntries(entries: readonly Entry[]): string {
  return entries.map((entry) => showPosition(entry) + showContent(entry)).join();
}

/** The text after an entry's position: empty for a no-op, otherwise `:` and the content. */
export function showContent(entry: Entry): string {
  switch (entry.kind) {
    case "noop":
      return "";
    case "command":
      return `:${byteString(entry.data)}`;
    case "config":
      return `:${showConfiguration(decodeConfiguration(entry.data))}`;
    case "recovery": {
      const { id, incarnation } = decodeRecoveryRequest(entry.data);
      return `:${id}?${incarnation}`;
    }
  }
}

export function showMessage(m: Message): string {
  return `${m.from}@${m.term}→${m.to} ${m.type}${showBody(m)}`;
}

function showBody(m: MessageBody): string {
  switch (m.type) {
    case "preVote":
      return ` round=${m.round} last=${m.lastIndex}@${m.lastTerm}`;
    case "preVoteResponse":
      return ` round=${m.round} ${m.granted ? "yes" : "no"}`;
    case "vote":
      return ` last=${m.lastIndex}@${m.lastTerm}${m.isTransfer ? " transfer" : ""}`;
    case "voteResponse":
      return m.granted ? " yes" : " no";
    case "append": {
      const entries = m.entries.length > 0 ? ` entries=${showEntries(m.entries)}` : "";
      return ` prev=${m.prevIndex}@${m.prevTerm}${entries} commit=${m.commit}`;
    }
    case "appended":
    case "appendedNonVoting":
      return ` match=${m.matchIndex}`;
    case "appendRejected":
      return ` prev=${m.prevIndex} hint=${m.hint}@${m.hintTerm}`;
    case "heartbeat":
      return ` commit=${m.commit} read=${m.readSeq}`;
    case "heartbeatResponse":
      return ` read=${m.readSeq}`;
    case "commit":
      return ` commit=${m.commit}`;
    case "snapshot":
      return ` last=${showPosition(m.meta)} ${showConfiguration(m.meta.configuration)}`;
    case "recoveryRequest":
      return ` as=${m.incarnation}`;
    case "higherTerm":
    case "timeoutNow":
      return "";
  }
}

export const MESSAGE_TYPES: readonly MessageBody["type"][] = [
  "preVote",
  "preVoteResponse",
  "vote",
  "voteResponse",
  "append",
  "appended",
  "appendRejected",
  "heartbeat",
  "heartbeatResponse",
  "commit",
  "snapshot",
  "appendedNonVoting",
  "recoveryRequest",
  "higherTerm",
  "timeoutNow",
];

/** The message of `type` that the fields of a script's line describe. */
export function parseBody(type: MessageBody["type"], fields: Fields): MessageBody {
  const text = (name: string, otherwise?: string): string => {
    const value = fields.get(name) ?? otherwise;
    if (value === undefined) throw new Error(`${type} needs ${name}=`);
    return value;
  };
  const number = (name: string, otherwise?: string): number => Number(text(name, otherwise));
  const index = (name: string) => asIndex(number(name, "0"));
  const last = () => parsePosition(text("last"));
  switch (type) {
    case "preVote":
      return { type, round: number("round"), lastIndex: last().index, lastTerm: last().term };
    case "preVoteResponse":
      return { type, round: number("round"), granted: fields.has("yes") };
    case "vote":
      return {
        type,
        lastIndex: last().index,
        lastTerm: last().term,
        isTransfer: fields.has("transfer"),
      };
    case "voteResponse":
      return { type, granted: fields.has("yes") };
    case "append": {
      const { index: prevIndex, term: prevTerm } = parsePosition(text("prev"));
      const entries = parseEntries(text("entries", ""));
      return { type, prevIndex, prevTerm, entries, commit: index("commit") };
    }
    case "appended":
    case "appendedNonVoting":
      return { type, matchIndex: index("match") };
    case "recoveryRequest":
      return { type, incarnation: text("as") };
    case "appendRejected": {
      const { index: hint, term: hintTerm } = parsePosition(text("hint"));
      return { type, prevIndex: index("prev"), hint, hintTerm };
    }
    case "heartbeat":
      return { type, commit: index("commit"), readSeq: number("read", "0") };
    case "heartbeatResponse":
      return { type, readSeq: number("read", "0") };
    case "commit":
      return { type, commit: index("commit") };
    case "snapshot": {
      const time = (last().index * ENTRY_MS) as ClusterTime;
      const configuration = parseConfiguration(text("config", "{n1,n2,n3}"));
      return { type, meta: { ...last(), time, configuration } };
    }
    case "higherTerm":
    case "timeoutNow":
      return { type };
  }
}
