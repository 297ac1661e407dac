/**
 * Keeps members from uploading the same parts at once. A listing shows no running upload, so the
 * uploader announces a claim in its status report. Claims only save bandwidth: the archive stays
 * correct if one is lost or ignored. See docs/DESIGN-NOTES.md#the-log-archive.
 */
import type { UploadClaim } from "../../service/backups.ts";
import { firstPartBytesOf, partBytesOf } from "./archive-steps.ts";
import type { Tail } from "../layout/archive-survey.ts";
import type { ArchiverDeps } from "./archiver-deps.ts";

/**
 * For how many intervals a claim lasts at least. If a substitute is late too, the link is probably
 * slow, and a third upload would not help.
 */
const CLAIM_INTERVALS = { first: 3, substitute: 12 };
/** An upload may take this many times as long as the previous one suggests. */
const SLOWDOWN_MAX = 3;
/** A small upload mostly measures latency, so its duration is scaled by at most this factor. */
const SCALE_MAX = 16;
/** A part is tiny below this share of a full one. */
const TINY_SHARE = 1 / 64;
/** On a fast link, parts grow until each takes this many intervals, to save round trips. */
const PART_INTERVALS = 2;
/** On any link, parts grow by this factor until they are full, as the delay may be latency. */
const PART_GROWTH = 4;

type ClaimDeps = Pick<ArchiverDeps, "source" | "settings" | "clock">;
type OwnClaim = Pick<UploadClaim, "label" | "generation" | "isHeld">;

export class UploadClaims {
  readonly #deps: ClaimDeps;
  #own: OwnClaim | null = null;
  #expiresAt = 0;
  /** The last upload, if it succeeded and no peer has continued the archive since. */
  #measured: { readonly bytes: number; readonly ms: number } | null = null;
  /** When the last upload failed; null if the archive has grown since. */
  #failedAt: number | null = null;
  /** Since when this node has waited for claims, without seeing the archive grow. */
  #waitingSince: number | null = null;

  constructor(deps: ClaimDeps) {
    this.#deps = deps;
  }

  /** A claim expires, so that an upload that hangs does not hold up the other members. */
  get announced(): UploadClaim | null {
    const { clock, source } = this.#deps;
    if (this.#own === null || clock.now() >= this.#expiresAt) return null;
    const failedAgoMs = this.#failedAt === null ? null : clock.now() - this.#failedAt;
    return { ...this.#own, member: source.id, failedAgoMs };
  }

  get hasFailed(): boolean {
    return this.#failedAt !== null;
  }

  /** The memory that the next part may take. */
  get partBytes(): number {
    const { settings } = this.#deps;
    const { bytes, ms } = this.#measured ?? { bytes: 0, ms: 1 };
    const carriedBytes = (bytes / ms) * PART_INTERVALS * settings.partMs;
    const grownBytes = Math.min(PART_GROWTH * bytes, partBytesOf(settings));
    const wantedBytes = Math.max(carriedBytes, grownBytes, firstPartBytesOf(settings));
    return Math.min(wantedBytes, settings.queueBytesMax);
  }

  /** Claims the next part of a generation. Resolves to false if a peer's claim comes first. */
  async acquire(tail: Tail, generation: number): Promise<boolean> {
    const member = this.#deps.source.id;
    const previous = this.announced;
    const isHeld = previous?.generation === generation && previous.isHeld;
    const own = { label: tail.lastLabel, generation, isHeld };
    // Members that ask at the same moment must see each other.
    this.#own = own;
    this.#extend(0);
    const isTaken = await this.isPeerUploading(tail, (peer) => {
      const comesFirst = peer.isHeld === isHeld ? peer.member < member : peer.isHeld;
      return peer.generation === generation && comesFirst;
    });
    this.#own = isTaken ? null : { ...own, isHeld: true };
    return !isTaken;
  }

  /** Whether a peer has a claim in this location that is worth waiting for. */
  async isPeerUploading(
    tail: Tail,
    isRelevant: (claim: UploadClaim) => boolean = () => true,
  ): Promise<boolean> {
    const { source, clock } = this.#deps;
    const claims = await source.peerClaims();
    const since = this.#waitingSince ?? clock.now();
    const isUploading = claims.filter(isRelevant).some(({ label, failedAgoMs }) => {
      // A peer whose uploads keep failing gets only one attempt.
      const hasFailedSince = failedAgoMs !== null && failedAgoMs < clock.now() - since;
      return tail.backupNames.includes(label) && !hasFailedSince;
    });
    if (isUploading) this.#waitingSince = since;
    return isUploading;
  }

  /** Runs and measures an upload. After a success, the claim stays for the next part. */
  async upload(bytes: number, write: () => Promise<void>): Promise<void> {
    const { clock, settings } = this.#deps;
    const startedAt = clock.now();
    const last = this.#measured ?? { bytes, ms: 0 };
    this.#waitingSince = null;
    // Repeating a tiny part costs less than waiting for an upload that may hang.
    const isTiny = bytes < partBytesOf(settings) * TINY_SHARE;
    this.#extend(isTiny ? 0 : last.ms * Math.min(Math.max(bytes / last.bytes, 1), SCALE_MAX));
    try {
      await write();
    } catch (error) {
      this.#measured = null;
      this.#failedAt = clock.now();
      this.release();
      throw error;
    }
    this.#measured = { bytes, ms: Math.max(1, clock.now() - startedAt) };
    this.#failedAt = null;
    this.#extend(0);
  }

  release(): void {
    this.#own = null;
  }

  /** A peer has continued the archive, so this node's earlier attempts say nothing of the link. */
  notePeerProgress(): void {
    this.#measured = null;
    this.#failedAt = null;
    this.#waitingSince = null;
  }

  #extend(expectedMs: number): void {
    const { source, settings, clock } = this.#deps;
    const intervals = source.rank() === 0 ? CLAIM_INTERVALS.first : CLAIM_INTERVALS.substitute;
    this.#expiresAt = clock.now() + intervals * settings.partMs + SLOWDOWN_MAX * expectedMs;
  }
}
