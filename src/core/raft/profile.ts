/** The encoding of a member's profile, in configurations and in calls to the leader. */
import { type ByteWriter, MalformedError } from "../../lib/bytes.ts";
import { byteCodecs, checked, mapped } from "../../lib/codec.ts";
import type { Profile } from "./types.ts";

/**
 * The maximum length of the encoded name, and of each list of URLs. This limit keeps a
 * configuration of MEMBERS_MAX members below 1 MiB.
 */
const PART_CHARS_MAX = 1024;
/** A name of this many UTF-16 code units always fits. */
const SHORT_NAME_CHARS = 113;

export const NO_PROFILE: Profile = { memberId: "", name: "", peerUrls: [], clientUrls: [] };

const { fields, text } = byteCodecs<ByteWriter>();
const isPart = (chars: string) => chars.length <= PART_CHARS_MAX && /^[ -~]*$/.test(chars);
const part = checked(text, isPart, "not a part of a profile");
const urls = mapped(
  part,
  (all: readonly string[]) => all.join(" "),
  (joined): readonly string[] => (joined === "" ? [] : joined.split(" ")),
);

export const profileCodec = fields({
  memberId: checked(text, (id) => /^([0-9a-f]{16})?$/.test(id), "not the id of a member"),
  name: mapped(part, (name: string) => encodeURIComponent(name), decodeName),
  peerUrls: urls,
  clientUrls: urls,
});

function decodeName(encoded: string): string {
  try {
    return decodeURIComponent(encoded);
  } catch (cause) {
    throw new MalformedError("not the name of a member", { cause });
  }
}

/** Truncates an overlong name or URL list, so that the profile can be encoded. */
export function truncatedProfile(parts: Partial<Profile>): Profile {
  const { memberId, name, peerUrls, clientUrls } = { ...NO_PROFILE, ...parts };
  const fits = isPart(encodeURIComponent(name.toWellFormed()));
  return {
    memberId,
    name: (fits ? name : name.slice(0, SHORT_NAME_CHARS)).toWellFormed(),
    peerUrls: truncatedUrls(peerUrls),
    clientUrls: truncatedUrls(clientUrls),
  };
}

function truncatedUrls(all: readonly string[]): readonly string[] {
  const kept: string[] = [];
  for (const url of all) if (/^\S+$/.test(url) && isPart([...kept, url].join(" "))) kept.push(url);
  return kept;
}
