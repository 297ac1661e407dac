/**
 * The operator's next step in each state of an unfinished swap. The log, `/health` and the offline
 * commands share these texts, and deploy/debian/etcd/prerm repeats them.
 */

const FINISH = "To finish the swap, start Quorate on every voter, without waiting for health";

/** One member cannot know whether another has just passed the point of no return. */
export const GIVE_UP =
  "To give up the swap, start etcd's own binary again on the same data directories. That works " +
  "while member/snap/db is a regular file on every member that has data";

export const SWAP_ADVICE = {
  /** etcd's files are unchanged on this member. */
  reversible: `${FINISH}. ${GIVE_UP}`,
  /** This member has passed the point of no return. */
  retired: `${FINISH}. etcd can no longer start on this member`,
  /** A voter is gone, or has lost etcd's data. */
  lost: "If a voter has lost its data, give up, remove it from etcd, and swap again",
} as const;
