/**
 * The headers that identify the sender and receiver of a peer request. They are checked before the
 * body is read. They prevent data loss when two clusters are mixed up, two nodes have the same
 * name, or a node has lost its data directory.
 */
import { hash } from "node:crypto";
import { isPeerUrl, PEER_URL_CHARS_MAX } from "../../../lib/url.nodejs.ts";
import { isPlainName, printable } from "../../../lib/text.ts";
import { isRecovering } from "../../../core/raft/recovering.ts";
import { isNodeId, type NodeId } from "../../../core/raft/types.ts";
import { FORMAT_HEADER, parseFormatHeader, PROTOCOL_VERSION } from "./protocol.ts";
import { isFromOlderRelease, NEWER_RELEASE_TEXT, RELEASE_HEADERS } from "./release.ts";

/** A node, as it describes itself to others. */
export interface Identity {
  /** The founding id, which all clusters with the same settings share. */
  readonly cluster: string;
  /** The random id of the cluster. Null until the node knows that it is committed. */
  readonly drawnId?: string | null;
  readonly id: NodeId;
  /** The random id of the data directory. A new id shows that the node has lost its data. */
  readonly incarnation: string;
  /** The index of the entry that recorded the incarnation, or null while the node is recovering. */
  readonly since: number | null;
  /** The number of times the node has started. A lower count reveals a rollback. */
  readonly start: number;
  /**
   * The index of the entry that added the member; 0 for an initial member. It distinguishes
   * successive members with the same name.
   */
  readonly epoch: number;
  /** The node's peer URL, which lets a receiver reply before it knows the sender as a member. */
  readonly peerUrl: string;
  /** The newest command format that the node can read. */
  readonly format?: number;
}

/** The sender of a request with valid headers. */
export interface Sender extends Omit<Identity, "cluster" | "id"> {
  readonly from: NodeId;
  /**
   * The receiver's highest start count that the sender has seen. Present only if the sender proved
   * that it knows the receiver's incarnation, which only members do.
   */
  readonly knownStart?: number;
}

/** What a node has saved about the receiver of its request. */
export type KnownPeer = Pick<Identity, "incarnation" | "start">;

/** The reasons for rejecting a peer's request, with their HTTP statuses. */
export const REFUSALS = {
  WEB_PAGE: 403,
  TLS_REQUIRED: 400,
  /** The certificate is not a node certificate, or belongs to a different node than the sender. */
  CERTIFICATE_REFUSED: 403,
  PROTOCOL_MISMATCH: 400,
  BAD_HEADERS: 400,
  CLUSTER_MISMATCH: 412,
  NOT_ME: 412,
  DUPLICATE_NAME: 409,
  UNKNOWN_MEMBER: 403,
  WRONG_INCARNATION: 410,
  /**
   * The sender runs on an older copy of a data directory, while the original node is still running.
   */
  NAME_IN_USE: 409,
  /** The data directory was replaced by an older copy of it. */
  OLDER_COPY: 410,
  /** The sender was removed from the cluster, and cannot rejoin with this data directory. */
  REMOVED: 410,
  /** The cluster is still recording the incarnation. The sender can try again. */
  INCARNATION_PENDING: 503,
} as const;

export type RefusalCode = keyof typeof REFUSALS;

/** `text` completes a sentence about the rejecting node, such as "is also named n1". */
export interface Refusal {
  readonly code: RefusalCode;
  readonly text: string;
}

type MemberVerdict = "yes" | "non-member" | "removed" | "no" | "older" | "in use" | "later";

export interface Admission {
  /**
   * Decides whether to accept the sender's requests. `non-member`: it was never a member.
   * `removed`: it was removed. `no`: its name belongs to another data directory. `older`: its data
   * directory was rolled back. `in use`: the same, and the node with the newer copy is running.
   * `later`: it should retry. `old format`: it cannot read the cluster's data.
   */
  admit(sender: Sender): MemberVerdict | "old format";
}

const RECOVERING = "doubt";
export const DRAWN_ID_HEADER = "quorate-drawn-id";

type Headers = Readonly<Record<string, string | string[] | undefined>>;

export function isRefusalCode(text: unknown): text is RefusalCode {
  return typeof text === "string" && Object.hasOwn(REFUSALS, text);
}

/**
 * Builds the headers of a request to the node `to`. `toEpoch` is the index of the entry that added
 * that member, or null to accept any member with that name.
 */
export function identityHeaders(
  self: Identity,
  to: NodeId,
  toEpoch: number | null,
): Record<string, string> {
  return {
    ...(toEpoch !== null && { "quorate-to-life": String(toEpoch) }),
    ...(self.format !== undefined && { [FORMAT_HEADER]: String(self.format) }),
    ...(self.drawnId && { [DRAWN_ID_HEADER]: self.drawnId }),
    ...RELEASE_HEADERS,
    "quorate-life": String(self.epoch),
    "quorate-protocol": PROTOCOL_VERSION,
    "quorate-cluster": self.cluster,
    "quorate-from": self.id,
    "quorate-to": to,
    "quorate-incarnation": self.incarnation,
    "quorate-since": isRecovering(self) ? RECOVERING : String(self.since),
    "quorate-start": String(self.start),
    "quorate-peer-url": self.peerUrl,
  };
}

/** The headers from which the receiver derives `knownStart`. */
export function knownPeerHeaders(self: Identity, known: KnownPeer | null): Record<string, string> {
  if (known === null) return {};
  return { "quorate-to-start": String(known.start), "quorate-to-proof": proofOf(self, known) };
}

/**
 * Proves that the sender knows the peer's incarnation. The proof is a hash, so that an impostor at
 * the peer's address cannot learn the incarnation.
 */
function proofOf(sender: Pick<Identity, "incarnation" | "epoch">, known: KnownPeer): string {
  const parts = [known.incarnation, known.start, sender.incarnation, sender.epoch];
  return hash("sha256", parts.join(" "), "base64url");
}

function withKnownStart(sender: Sender, { incarnation }: Identity, headers: Headers): Sender {
  const start = readIndex(header(headers, "quorate-to-start"));
  if (start === undefined) return sender;
  const isProven = headers["quorate-to-proof"] === proofOf(sender, { incarnation, start });
  return isProven ? { ...sender, knownStart: start } : sender;
}

/** Validates the headers, but not membership. Returns the sender, or the reason to reject it. */
export function checkAddress(self: Identity, headers: Headers): Sender | Refusal {
  const sender = checkProtocol(headers) ?? checkReceiver(self, headers) ?? readSender(headers);
  if ("code" in sender) return sender;
  if (sender.from === self.id) return { code: "DUPLICATE_NAME", text: `is also named ${self.id}` };
  return withKnownStart(sender, self, headers);
}

/** Like `checkAddress`, for a sender that knows neither the cluster nor the receiver. */
export function checkSender(headers: Headers): Sender | Refusal {
  return checkProtocol(headers) ?? readSender(headers);
}

function checkProtocol(headers: Headers): Refusal | null {
  // Browsers send Origin with every POST, also after DNS rebinding. Nodes never send it.
  if (headers["origin"] !== undefined) {
    return { code: "WEB_PAGE", text: "accepts only nodes on this port, not web pages" };
  }
  const protocol = header(headers, "quorate-protocol");
  if (protocol === PROTOCOL_VERSION) return null;
  const text = `speaks peer protocol ${PROTOCOL_VERSION}, not ${protocol}: upgrade the older node`;
  return { code: "PROTOCOL_MISMATCH", text };
}

/** Returns the reason to reject a sender whose release is too old, or null. */
export function checkRelease(headers: Headers): Refusal | null {
  if (!isFromOlderRelease(headers)) return null;
  // Older releases log only the refusals whose codes they know.
  return { code: "PROTOCOL_MISMATCH", text: NEWER_RELEASE_TEXT };
}

function checkReceiver(self: Identity, headers: Headers): Refusal | null {
  const cluster = header(headers, "quorate-cluster");
  if (cluster !== self.cluster) {
    const text = `belongs to another cluster than ${cluster}`;
    return { code: "CLUSTER_MISMATCH", text };
  }
  const drawnId = drawnIdIn(headers);
  if (areSeparate(self, { drawnId })) {
    const text = `belongs to another cluster than ${drawnId}, namely ${self.drawnId}`;
    return { code: "CLUSTER_MISMATCH", text };
  }
  const to = header(headers, "quorate-to");
  if (to !== self.id) return { code: "NOT_ME", text: `is ${self.id}, not ${to}` };
  const toEpoch = headers["quorate-to-life"];
  if (toEpoch !== undefined && toEpoch !== String(self.epoch)) {
    return {
      code: "NOT_ME",
      text: `is a different instance of ${self.id} than the one that was addressed`,
    };
  }
  return null;
}

function readSender(headers: Headers): Sender | Refusal {
  const from = header(headers, "quorate-from");
  const incarnation = header(headers, "quorate-incarnation");
  const since = readSince(header(headers, "quorate-since"));
  const start = readIndex(header(headers, "quorate-start"));
  const epoch = readIndex(header(headers, "quorate-life"));
  const peerUrl = header(headers, "quorate-peer-url");
  const isNamed = isNodeId(from) && isPlainName(incarnation);
  const hasNumbers = since !== undefined && start !== undefined && epoch !== undefined;
  if (!isNamed || !hasNumbers || !isPeerUrl(peerUrl)) {
    return { code: "BAD_HEADERS", text: "received no valid sender identity" };
  }
  const format = FORMAT_HEADER in headers && { format: parseFormatHeader(headers) };
  const drawnId = DRAWN_ID_HEADER in headers && { drawnId: drawnIdIn(headers) };
  return { from, incarnation, since, start, epoch, peerUrl, ...format, ...drawnId };
}

/** The drawn id in the headers of a request or a response, or null if there is no valid one. */
export function drawnIdIn(headers: Headers): string | null {
  const drawnId = header(headers, DRAWN_ID_HEADER);
  return isPlainName(drawnId) ? drawnId : null;
}

/** Whether two nodes are known to be in clusters that were founded separately. */
export function areSeparate(
  { drawnId: one = null }: Pick<Identity, "drawnId">,
  { drawnId: other = null }: Pick<Identity, "drawnId">,
): boolean {
  return one !== null && other !== null && one !== other;
}

/** The ids by which two clusters differ. */
export interface ClusterMismatch {
  readonly own: string;
  readonly foreign: string;
}

/** Returns null unless a node of another cluster addresses this node as its member. */
export function clusterMismatchOf(self: Identity, headers: Headers): ClusterMismatch | null {
  const cluster = header(headers, "quorate-cluster");
  if (header(headers, "quorate-to") !== self.id || !isPlainName(cluster)) return null;
  if (cluster !== self.cluster) return { own: self.cluster, foreign: cluster };
  const [own, foreign] = [self.drawnId, drawnIdIn(headers)];
  return own && foreign && own !== foreign ? { own, foreign } : null;
}

/** Returns the reason to reject the sender, or null if it is admitted. */
export function checkMember(sender: Sender, admission: Admission): Refusal | null {
  const { from } = sender;
  switch (admission.admit(sender)) {
    case "yes":
      return null;
    case "non-member":
      return { code: "UNKNOWN_MEMBER", text: `does not know ${from} as a member` };
    case "removed":
      return { code: "REMOVED", text: `knows that ${from} was removed from the cluster` };
    case "no":
      return { code: "WRONG_INCARNATION", text: `knows ${from} with another data directory` };
    case "older":
      return { code: "OLDER_COPY", text: `has seen a later start of ${from} than this one` };
    case "in use":
      return {
        code: "NAME_IN_USE",
        text: `is in contact with another ${from}, which has newer data`,
      };
    case "later":
      return pendingRefusal(sender);
    case "old format":
      return {
        code: "PROTOCOL_MISMATCH",
        text: `has data of a newer version of Quorate than ${from} can read: upgrade ${from}`,
      };
  }
}

/** The rejection that tells a sender to retry later. */
export function pendingRefusal({ from }: Sender): Refusal {
  const text = `has not yet recorded which data directory ${from} has`;
  return { code: "INCARNATION_PENDING", text };
}

/** Returns undefined for invalid text. */
function readSince(text: string): number | null | undefined {
  return text === RECOVERING ? null : readIndex(text);
}

function readIndex(text: string): number | undefined {
  const index = Number(text);
  return /^\d{1,16}$/.test(text) && Number.isSafeInteger(index) ? index : undefined;
}

/**
 * Sanitizes and truncates the value, because errors echo it. A peer URL is the longest valid one.
 */
function header(headers: Headers, name: string): string {
  const value = headers[name];
  return typeof value === "string" ? printable(value, PEER_URL_CHARS_MAX) : "(none)";
}
