/**
 * An unauthenticated peer that impersonates cluster members. It knows the node names and the
 * message format, and forges all other fields.
 */
import type { Prng } from "../../support/prng.ts";
import type { NodeId, Term } from "../../../src/core/raft/types.ts";
import type { Sender } from "../../../src/net/peer/wire/identity.ts";
import { forgedMessage, forgedNumber } from "../../core/raft/forged.ts";
import type { EventQueue } from "./events.ts";
import type { SimNetwork } from "./network.ts";

export interface ForgerDeps {
  readonly events: EventQueue;
  readonly random: Prng;
  readonly network: SimNetwork;
  readonly nodes: readonly { readonly id: NodeId }[];
}

const PAUSE_MS_MAX = 100;

export class Forger {
  private readonly deps: ForgerDeps;

  constructor(deps: ForgerDeps) {
    this.deps = deps;
  }

  /** Keeps running after the fault phase, because forged messages must never have an effect. */
  start(): void {
    const { events, random } = this.deps;
    events.after(random.between(1, PAUSE_MS_MAX), () => {
      this.sendForgery();
      this.start();
    });
  }

  private sendForgery(): void {
    const { random, network, nodes } = this.deps;
    const from = random.pick(nodes).id;
    const to = random.pick(nodes).id;
    if (from === to) return;
    const sender: Sender = {
      from,
      incarnation: random.pick([`${from}-0`, "made-up"]),
      since: random.pick([null, forgedNumber(random)]),
      start: forgedNumber(random),
      epoch: forgedNumber(random),
      peerUrl: "http://stranger.test",
    };
    const message = forgedMessage(random, { from, to });
    const bytes = 1 + forgedNumber(random);
    const term = forgedNumber(random) as Term;
    const chunk = { from, term, name: "forged", bytes, offset: 0, data: Uint8Array.of(1) };
    network.deliver(from, to, (receiver) => {
      receiver.hello(sender);
      receiver.receive(message, sender);
      receiver.receiveSnapshot(chunk, sender, () => {});
    });
  }
}
