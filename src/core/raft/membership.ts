/**
 * Queries on configurations, and their encoding in the log. To follow a membership change, start
 * here, then read change.ts (computes the next configuration), reconfigure.ts (the leader's steps)
 * and configuration-history.ts (which configuration each node uses).
 */
import { ByteReader, ByteWriter, MalformedError, NewerFormatError } from "../../lib/bytes.ts";
import { profileCodec } from "./profile.ts";
import {
  asIndex,
  type Configuration,
  type VoterSets,
  type Index,
  isNodeId,
  type Member,
  type NodeId,
} from "./types.ts";

/**
 * The newest configuration format. It is written only if a member has a profile, so that older
 * versions can read all other configurations.
 */
const FORMAT = 3;
const FORMAT_WITHOUT_PROFILES = 2;
/** The member limit. Larger clusters would only slow down consensus. */
export const MEMBERS_MAX = 255;

const VOTER = 1;
const OUTGOING = 2;
const LEARNER = 4;
const JOINING = 8;
const HAS_PROFILE = 16;

/** The first configuration of a cluster, with these voters and their peer URLs. */
export function initialConfiguration(urls: ReadonlyMap<NodeId, string>): Configuration {
  const members = [...urls].map(([id, peerUrl]) => founder(id, peerUrl));
  return { ...configurationOf({ voters: [...urls.keys()] }), members: sortedById(members) };
}

/** A configuration of founding members without URLs. */
export function configurationOf(parts: {
  readonly voters: readonly NodeId[];
  readonly outgoing?: readonly NodeId[];
  readonly learners?: readonly NodeId[];
}): Configuration {
  const { voters, outgoing = [], learners = [] } = parts;
  const ids = [...new Set([...voters, ...outgoing, ...learners])];
  return {
    voters: [...voters].sort(),
    outgoing: [...outgoing].sort(),
    learners: [...learners].sort(),
    members: sortedById(ids.map((id) => founder(id, ""))),
  };
}

function founder(id: NodeId, peerUrl: string): Member {
  return { id, peerUrl, incarnation: "", epoch: asIndex(0), isJoining: false };
}

export function sortedById(members: readonly Member[]): readonly Member[] {
  return [...members].sort((a, b) => (a.id < b.id ? -1 : 1));
}

export function isVoter(config: VoterSets, id: NodeId): boolean {
  return config.voters.includes(id) || config.outgoing.includes(id);
}

/** Whether a change of voters is in progress. */
export function isJoint(config: VoterSets): boolean {
  return config.outgoing.length > 0;
}

/** Whether the node will be a member once the current change is complete. */
export function isMemberAfterChange(config: Configuration, id: NodeId): boolean {
  return config.voters.includes(id) || config.learners.includes(id);
}

export function membersOf(config: Configuration): readonly NodeId[] {
  return config.members.map(({ id }) => id);
}

export function memberOf(config: Configuration, id: NodeId): Member | undefined {
  return config.members.find((member) => member.id === id);
}

/** Whether `next` has profiles, and differs from `before` in nothing else. */
export function isProfileOnlyChange(before: Configuration, next: Configuration): boolean {
  const textOf = (config: Configuration) =>
    config.members.map((each) => {
      return [each.id, each.epoch, each.peerUrl, flagsOf(config, each) & ~HAS_PROFILE];
    });
  return (
    next.members.some(({ profile }) => profile) && textOf(before).join() === textOf(next).join()
  );
}

export function encodeConfiguration(config: Configuration): Uint8Array {
  const out = new ByteWriter();
  out.u8(config.members.some(({ profile }) => profile) ? FORMAT : FORMAT_WITHOUT_PROFILES);
  out.varint(config.members.length);
  for (const member of config.members) {
    out.sizedString(member.id);
    out.u8(flagsOf(config, member));
    out.sizedString(member.peerUrl);
    out.sizedString(member.incarnation);
    out.varint(member.epoch);
    if (member.profile) profileCodec.encode(out, member.profile);
  }
  return out.finish();
}

function flagsOf(config: Configuration, { id, isJoining, profile }: Member): number {
  return (
    (config.voters.includes(id) ? VOTER : 0) |
    (config.outgoing.includes(id) ? OUTGOING : 0) |
    (config.learners.includes(id) ? LEARNER : 0) |
    (isJoining ? JOINING : 0) |
    (profile ? HAS_PROFILE : 0)
  );
}

/**
 * Throws MalformedError if the bytes are invalid or name no voters, and NewerFormatError if the
 * format is unknown.
 */
export function decodeConfiguration(bytes: Uint8Array): Configuration {
  const source = new ByteReader(bytes);
  const format = source.u8();
  if (format > FORMAT) throw new NewerFormatError(`a configuration of format ${format}`);
  if (format < FORMAT_WITHOUT_PROFILES)
    throw new MalformedError(`unknown configuration format ${format}`);
  const count = source.varint();
  if (count > MEMBERS_MAX) throw new MalformedError(`${count} members are too many`);
  const found: { readonly member: Member; readonly flags: number }[] = [];
  for (let i = 0; i < count; i++) {
    found.push(readMember(source, found.at(-1)?.member.id ?? "", format));
  }
  source.end();
  const withFlag = (flag: number) =>
    found.filter(({ flags }) => (flags & flag) !== 0).map(({ member }) => member.id);
  const config: Configuration = {
    voters: withFlag(VOTER),
    outgoing: withFlag(OUTGOING),
    learners: withFlag(LEARNER),
    members: found.map(({ member }) => member),
  };
  if (config.voters.length === 0) throw new MalformedError("a configuration without voters");
  return config;
}

/** `before` is the previous member's id. Ids must be sorted, which rules out duplicates. */
function readMember(
  source: ByteReader,
  before: string,
  format: number,
): { member: Member; flags: number } {
  const id = source.sizedString();
  if (!isNodeId(id)) throw new MalformedError("not the name of a node");
  if (id <= before) throw new MalformedError(`${id} is not in its place`);
  const flags = source.u8();
  const isLearner = (flags & LEARNER) !== 0;
  const lastFlag = format === FORMAT ? HAS_PROFILE : JOINING;
  const hasValidRole = (flags & (VOTER | OUTGOING | LEARNER)) !== 0 && flags < 2 * lastFlag;
  const isConsistent = !isLearner || (flags & VOTER) === 0;
  if (!hasValidRole || !isConsistent)
    throw new MalformedError(`${id} cannot be a member as ${flags}`);
  const isJoining = (flags & JOINING) !== 0;
  if (isJoining && !isLearner) throw new MalformedError(`${id} has joined already`);
  const peerUrl = source.sizedString();
  const incarnation = source.sizedString();
  const epoch: Index = asIndex(source.varint());
  const more = (flags & HAS_PROFILE) !== 0 && { profile: profileCodec.decode(source) };
  return { member: { id, peerUrl, incarnation, epoch, isJoining, ...more }, flags };
}
