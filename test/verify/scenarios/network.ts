/** A simulated network with the faults of the MIT labs, and traffic counters. */
import type { Prng } from "../../support/prng.ts";
import type { Transport } from "../../../src/core/driver/interfaces.ts";
import type { Message } from "../../../src/core/raft/message.ts";
import { encodeMessages } from "../../../src/net/peer/wire/codec.ts";
import type { EventQueue } from "../sim/events.ts";
import { SimNetwork, type Source } from "../sim/network.ts";
import type { SimOptions } from "../sim/options.ts";

/** The traffic so far. The labs count RPCs, so `requests` excludes responses. */
export interface Traffic {
  readonly requests: number;
  /** The encoded size of all messages. */
  readonly bytes: number;
  readonly snapshots: number;
}

type Mutable<T> = { -readonly [Name in keyof T]: T[Name] };

const LOSS_PERCENT = 10;
const UNRELIABLE_DELAY_MS = 26;
/** Without a delay, messages also arrive in order. */
const RELIABLE_DELAY_MS = 0;
const REORDERED_OF_THREE = 2;
const REORDERED_MS = { least: 200, most: 2_200 };

export class ScenarioNetwork extends SimNetwork {
  /** Whether two thirds of the responses are delayed by 200 to 2,200 ms. */
  longReordering = false;
  private readonly queue: EventQueue;
  private readonly prng: Prng;
  private readonly faults: Mutable<SimOptions>;
  private requests = 0;
  private bytes = 0;
  private snapshots = 0;

  constructor(queue: EventQueue, prng: Prng, options: SimOptions) {
    const faults = { ...options };
    super(queue, prng, { options: faults });
    this.queue = queue;
    this.prng = prng;
    this.faults = faults;
    this.setReliable(true);
  }

  /** An unreliable network delays all messages by up to 26 ms, and loses one in ten. */
  setReliable(reliable: boolean): void {
    this.faults.delayMaxMs = reliable ? RELIABLE_DELAY_MS : UNRELIABLE_DELAY_MS;
    this.faults.lossPercent = reliable ? 0 : LOSS_PERCENT;
  }

  get traffic(): Traffic {
    const { requests, bytes, snapshots } = this;
    return { requests, bytes, snapshots };
  }

  override transportOf(source: Source): Transport {
    const transport = super.transportOf(source);
    return {
      send: (to, messages) => {
        this.bytes += encodeMessages(messages).length;
        for (const message of messages) {
          if (isRequest(message)) this.requests += 1;
          const late = this.longReordering && !isRequest(message) && this.isReordered();
          const send = () => transport.send(to, [message]);
          if (late) this.queue.after(this.reorderDelayMs(), send);
          else send();
        }
      },
      sendSnapshot: (to, snapshot, done) => {
        this.snapshots += 1;
        transport.sendSnapshot(to, snapshot, done);
      },
    };
  }

  private isReordered(): boolean {
    return this.prng.below(3) < REORDERED_OF_THREE;
  }

  private reorderDelayMs(): number {
    return this.prng.between(REORDERED_MS.least, REORDERED_MS.most);
  }
}

const REQUESTS: readonly Message["type"][] = ["preVote", "vote", "append", "heartbeat", "commit"];

function isRequest({ type }: Message): boolean {
  return REQUESTS.includes(type);
}
