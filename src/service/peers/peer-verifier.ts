/**
 * Verifies the identity of a request's sender. The proof is its incarnation, a random id that only
 * members know. If this node does not know the incarnation, because the data directory or the
 * member is new, it asks the other members. It calls only configured addresses, so an
 * unauthenticated peer cannot respond.
 */
import type { Guard } from "../../lib/guard.ts";
import type { NodeId } from "../../core/raft/types.ts";
import type { IdentityClaim } from "../../net/peer/wire/call-schemas.ts";
import type { Sender } from "../../net/peer/wire/identity.ts";

export interface PeerVerifierDeps {
  readonly guard: Pick<Guard, "reporter">;
  /** Whether this node can confirm the sender's incarnation from its own state. */
  knows(claim: IdentityClaim): boolean;
  peers(): Iterable<NodeId>;
  /**
   * Asks a peer to confirm the sender's incarnation. False if it denies that or does not respond.
   */
  vouch(peer: NodeId, claim: IdentityClaim): Promise<boolean>;
  now(): number;
  /** A check can time out while its peer starts, so failures within this time are not reported. */
  readonly patienceMs: number;
  /** Called when the sender's incarnation stays unconfirmed. */
  onUnknown(sender: Sender): void;
}

/** The limit on concurrent checks, because unauthenticated peers can send any number of claims. */
const CHECKS_MAX = 16;

export class PeerVerifier {
  readonly #deps: PeerVerifierDeps;
  /** The newest incarnation of each node that a peer has confirmed. */
  readonly #verified = new Map<NodeId, string>();
  readonly #inFlight = new Map<string, Promise<boolean>>();
  readonly #firstFailedAt = new Map<string, number>();

  constructor(deps: PeerVerifierDeps) {
    this.#deps = deps;
  }

  /** Whether the sender is already verified. If not, starts a check in the background. */
  isVerified(sender: Sender): boolean {
    if (this.#isKnownIncarnation(sender)) return true;
    this.verify(sender).catch(this.#deps.guard.reporter("the check of another node"));
    return false;
  }

  /** Resolves to whether the sender is verified. Asks the peers if necessary. */
  verify(sender: Sender): Promise<boolean> {
    if (this.#isKnownIncarnation(sender)) return Promise.resolve(true);
    const key = `${sender.from} ${sender.incarnation}`;
    const known = this.#inFlight.get(key);
    if (known !== undefined) return known;
    if (this.#inFlight.size >= CHECKS_MAX) return Promise.resolve(false);
    const check = this.#checkWithPeers(sender).finally(() => this.#inFlight.delete(key));
    this.#inFlight.set(key, check);
    return check;
  }

  #isKnownIncarnation({ from, incarnation }: Sender): boolean {
    return this.#verified.get(from) === incarnation || this.#deps.knows({ id: from, incarnation });
  }

  async #checkWithPeers(sender: Sender): Promise<boolean> {
    const { from: id, incarnation } = sender;
    const isTrue = await this.#isVouchedFor({ id, incarnation });
    if (isTrue) this.#verified.set(id, incarnation);
    else if (this.#keepsFailing(incarnation)) this.#deps.onUnknown(sender);
    return isTrue;
  }

  #keepsFailing(incarnation: string): boolean {
    const now = this.#deps.now();
    const since = this.#firstFailedAt.get(incarnation) ?? now;
    const isFlood = this.#firstFailedAt.set(incarnation, since).size > CHECKS_MAX;
    if (isFlood) this.#firstFailedAt.clear();
    return isFlood || now - since >= this.#deps.patienceMs;
  }

  /**
   * Resolves to true as soon as one peer confirms the claim, or to false when all have responded.
   */
  #isVouchedFor(claim: IdentityClaim): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const responses = [...this.#deps.peers()].map(async (peer) => {
        if (await this.#deps.vouch(peer, claim)) resolve(true);
      });
      Promise.all(responses).then(() => resolve(false), reject);
    });
  }
}
