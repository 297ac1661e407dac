/** Gives a staged file the owner, group and mode of the file that it replaces. */
import { fchmodSync, fchownSync, fstatSync, type Stats } from "node:fs";
import { hasCode } from "./folder.ts";

const PERMISSIONS = 0o7777;
const SET_USER_ID = 0o4000;
const SET_GROUP_ID = 0o2000;
const OF_GROUP = 0o070;
const OF_OTHERS = 0o007;
const BITS_PER_CLASS = 3;
/** As an id, this leaves the owner or the group as it is. */
const UNCHANGED = -1;

/**
 * Only root may give a file away. If the owner or the group cannot be kept, the mode is narrowed so
 * that no other user gains a right. Throws the errors of Node.js.
 */
export function copyOwnerAndMode({ uid, gid, mode }: Stats, file: number): void {
  const created = fstatSync(file);
  // A change of the owner clears the set-id bits, so it comes first.
  const hasGroup = created.gid === gid || tryChown(file, UNCHANGED, gid);
  const hasOwner = created.uid === uid || tryChown(file, uid, UNCHANGED);
  let wanted = mode & PERMISSIONS;
  if (!hasOwner) wanted &= ~SET_USER_ID;
  if (!hasGroup) wanted = forAnotherGroup(wanted);
  if ((created.mode & PERMISSIONS) !== wanted) fchmodSync(file, wanted);
}

/** Returns false if the user lacks the right, or if a user namespace lacks the id. */
function tryChown(file: number, uid: number, gid: number): boolean {
  try {
    fchownSync(file, uid, gid);
    return true;
  } catch (error) {
    if (hasCode(error, "EPERM", "EINVAL")) return false;
    throw error;
  }
}

/** Users move between the group and the others, so both keep only the rights that both had. */
function forAnotherGroup(mode: number): number {
  const shared = (mode >> BITS_PER_CLASS) & mode & OF_OTHERS;
  return (mode & ~(SET_GROUP_ID | OF_GROUP | OF_OTHERS)) | (shared << BITS_PER_CLASS) | shared;
}
