/**
 * Keeps members from uploading the same parts at once. A listing shows no running upload, so the
 * uploader announces a claim in its status report. Claims only save bandwidth: the archive stays
 * correct if one is lost or ignored. A claim expires if its upload hangs.
 *
 * A member ignores the claims of those that it has replaced, until one of them keeps up with it.
 * Full backups have no claim. A member that sees an unfinished one only waits longer before it
 * begins its own.
 */
import type { UploadClaim } from "../../service/backups.ts";
import { firstPartBytesOf, PART_INTERVALS, partBytesOf } from "./archive-steps.ts";
import type { Tail } from "../layout/archive-survey.ts";
import type { ArchiverDeps } from "./archiver-deps.ts";

/**
 * For how many intervals a claim lasts at least. If a substitute is late too, the link is probably
 * slow, and a third upload would not help.
 */
const CLAIM_INTERVALS = { first: 3, substitute: 12 };
/** An upload may take this many times as long as the previous one suggests. */
const SLOWDOWN_MAX = 3;
/** A part is tiny below this share of a full one. */
const TINY_SHARE = 1 / 64;
/** On any link, parts grow by this factor until they are full, as the delay may be latency. */
const PART_GROWTH = 4;

type ClaimDeps = Pick<ArchiverDeps, "source" | "settings" | "clock">;
type OwnClaim = Pick<UploadClaim, "label" | "generation" | "isHeld">;
type LastUpload =
  | { readonly kind: "measured"; readonly bytes: number; readonly ms: number }
  | { readonly kind: "failed"; readonly at: number };

export class UploadClaims {
  readonly #deps: ClaimDeps;
  #own: { readonly claim: OwnClaim; readonly expiresAt: number } | null = null;
  /** Null if a peer has continued the archive since. */
  #last: LastUpload | null = null;
  /** Since when this node has waited for claims, without seeing the archive grow. */
  #waitingSince: number | null = null;
  /** The members whose claims do not count, because this node has proved to be faster. */
  readonly #outrun = new Set<string>();

  constructor(deps: ClaimDeps) {
    this.#deps = deps;
  }

  /** A claim expires, so that an upload that hangs does not hold up the other members. */
  get announced(): UploadClaim | null {
    const { clock, source } = this.#deps;
    if (this.#own === null || clock.now() >= this.#own.expiresAt) return null;
    const failedAgoMs = this.#last?.kind === "failed" ? clock.now() - this.#last.at : null;
    return { ...this.#own.claim, member: source.id, failedAgoMs };
  }

  /** Whether this node has a claim, which may have expired. */
  get isClaiming(): boolean {
    return this.#own !== null;
  }

  get hasFailed(): boolean {
    return this.#last?.kind === "failed";
  }

  /** The memory that the next part may take. */
  get partBytes(): number {
    const { settings } = this.#deps;
    const { bytes, ms } = this.#last?.kind === "measured" ? this.#last : { bytes: 0, ms: 1 };
    const carriedBytes = (bytes / ms) * PART_INTERVALS * settings.partMs;
    const grownBytes = Math.min(PART_GROWTH * bytes, partBytesOf(settings));
    const wantedBytes = Math.max(carriedBytes, grownBytes, firstPartBytesOf(settings));
    return Math.min(wantedBytes, settings.queueBytesMax);
  }

  /**
   * Claims the next part of a generation. Resolves to false if a peer's claim comes first, unless
   * this node `isFaster` than the peers that it has waited for.
   */
  async acquire(tail: Tail, generation: number, isFaster = false): Promise<boolean> {
    const member = this.#deps.source.id;
    const previous = this.announced;
    const isHeld = previous?.generation === generation && previous.isHeld;
    const claim = { label: tail.lastLabel, generation, isHeld };
    // Members that ask at the same moment must see each other.
    this.#announce(claim, 0);
    const rivals = await this.#uploaders(tail, (peer) => {
      // Beside this node's held claim, a peer holds one only if it has taken over.
      const comesFirst = peer.isHeld || (!isHeld && peer.member < member);
      return peer.generation === generation && comesFirst && !this.#outrun.has(peer.member);
    });
    if (rivals.length > 0 && !isFaster) {
      this.release();
      return false;
    }
    for (const rival of rivals) this.#outrun.add(rival.member);
    this.#announce({ ...claim, isHeld: true }, 0);
    return true;
  }

  /** Whether a peer has a claim in this location that is worth waiting for. */
  async isPeerUploading(tail: Tail): Promise<boolean> {
    return (await this.#uploaders(tail, () => true)).length > 0;
  }

  /** Runs and measures an upload. After a success, the claim stays for the next part. */
  async upload(bytes: number, write: () => Promise<void>): Promise<void> {
    const { clock } = this.#deps;
    const startedAt = clock.now();
    this.#waitingSince = null;
    this.#extend(this.#expectedMs(bytes));
    try {
      await write();
    } catch (error) {
      this.#last = { kind: "failed", at: clock.now() };
      this.respectAll();
      this.release();
      throw error;
    }
    this.#last = { kind: "measured", bytes, ms: Math.max(1, clock.now() - startedAt) };
    this.#extend(0);
  }

  release(): void {
    this.#own = null;
  }

  /** This node is no longer known to be faster than any peer. */
  respectAll(): void {
    this.#outrun.clear();
  }

  /** A peer has continued the archive, so this node's earlier attempts say nothing of the link. */
  notePeerProgress(): void {
    this.#last = null;
    this.#waitingSince = null;
  }

  async #uploaders(
    tail: Tail,
    isRelevant: (claim: UploadClaim) => boolean,
  ): Promise<readonly UploadClaim[]> {
    const { source, clock } = this.#deps;
    const claims = await source.peerClaims();
    const since = this.#waitingSince ?? clock.now();
    const uploaders = claims.filter(isRelevant).filter(({ label, failedAgoMs }) => {
      // A peer whose uploads keep failing gets only one attempt.
      const hasFailedSince = failedAgoMs !== null && failedAgoMs < clock.now() - since;
      return tail.backupNames.includes(label) && !hasFailedSince;
    });
    if (uploaders.length > 0) this.#waitingSince = since;
    return uploaders;
  }

  #expectedMs(bytes: number): number {
    const { settings } = this.#deps;
    const last = this.#last;
    // Repeating a tiny part costs less than waiting for an upload that may hang.
    if (last?.kind !== "measured" || bytes < partBytesOf(settings) * TINY_SHARE) return 0;
    // A small upload mostly measures latency, so its duration is not scaled without a limit.
    const limitMs = Math.max(PART_GROWTH * last.ms, PART_INTERVALS * settings.partMs);
    return Math.min(last.ms * Math.max(bytes / last.bytes, 1), limitMs);
  }

  #extend(expectedMs: number): void {
    if (this.#own !== null) this.#announce(this.#own.claim, expectedMs);
  }

  #announce(claim: OwnClaim, expectedMs: number): void {
    const { source, settings, clock } = this.#deps;
    const intervals = source.rank() === 0 ? CLAIM_INTERVALS.first : CLAIM_INTERVALS.substitute;
    const lastsMs = intervals * settings.partMs + SLOWDOWN_MAX * expectedMs;
    this.#own = { claim, expiresAt: clock.now() + lastsMs };
  }
}
