/** Which links of a cluster are narrow. */
import type { Topology } from "./narrow-cluster.ts";
import { Link, type LinkShape } from "./narrow-network.ts";

export const FAST: LinkShape = { mbits: 10_000 };

/** The links of a cluster, and those of them that are narrow. */
export class Links {
  readonly narrow: Link[] = [];
  readonly #links = new Map<string, Link>();
  readonly #shape: LinkShape;
  readonly #nameOf: Layout;

  constructor(shape: LinkShape, nameOf: Layout) {
    this.#shape = shape;
    this.#nameOf = nameOf;
  }

  readonly topology: Topology = (from, to) => {
    const name = this.#nameOf(from, to);
    return this.#links.get(name ?? "") ?? this.#add(name);
  };

  get carried(): number {
    return this.narrow.reduce((sum, { carried }) => sum + carried, 0);
  }

  /** Twice the time in which one narrow link carries these bytes, and some round trips. */
  limitMs(bytes: number): number {
    return (2 * bytes) / (125 * this.#shape.mbits) + 10_000;
  }

  #add(name: string | null): Link {
    const link = new Link(name === null ? FAST : this.#shape);
    this.#links.set(name ?? "", link);
    if (name !== null) this.narrow.push(link);
    return link;
  }
}

/** Names the narrow link from one member to another. Null selects a fast link. */
export type Layout = (from: number, to: number) => string | null;

export const LAYOUTS = {
  "one link for all": () => "all",
  "a link for each direction of each pair": (from, to) => `${from} ${to}`,
  "the leader's uplink": (from) => (from === 0 ? "up" : null),
  "the leader's downlink": (_from, to) => (to === 0 ? "down" : null),
  "the links of all but one follower": (from, to) => (from + to > 1 ? `${from} ${to}` : null),
} satisfies Record<string, Layout>;
