/**
 * A naive model of usage and prefix quotas. It runs a command on a copy of its keys, and compares
 * the totals of every limited prefix before and after. It shares no logic with the store.
 */
import { byteString } from "../../../src/lib/bytes.ts";

const OVERHEAD = 128;

const sizeOf = (key, { value }) => OVERHEAD + key.length + value.length;
const isIn = (name, { key, end }) =>
  end === undefined ? name === key : name >= key && (end === null || name < end);

/** The child of `prefix` that has the key, as a name that tells keys from prefixes. */
function childOf(key, prefix, depth) {
  const parts = new RegExp(`^(.[^/]*/){${depth}}`, "s").exec(key.slice(prefix.length));
  return parts === null ? `k${key}` : `p${prefix}${parts[0]}`;
}

export class UsageModel {
  keys = new Map();
  /** The bytes that each change has added to the history. */
  history = [];
  quotas = [];
  revision = 1;

  /** Applies a command, or returns the limits that it would exceed. */
  apply(command) {
    const before = {
      keys: new Map(this.keys),
      history: [...this.history],
      revision: this.revision,
    };
    this.#run(command, before.keys, this.revision + 1);
    const exceeded = this.quotas.flatMap((quota) => this.#exceeded(quota, before.keys));
    if (exceeded.length > 0) Object.assign(this, before);
    return exceeded;
  }

  /** The children of a prefix, in no order. */
  usage(prefix, depth) {
    const children = new Map();
    const add = (key, amounts) => {
      if (!key.startsWith(prefix)) return;
      const name = childOf(key, prefix, depth);
      const empty = { prefix: name.slice(1), isKey: name[0] === "k" };
      const child = children.get(name) ?? { ...empty, keys: 0, bytes: 0, historyBytes: 0 };
      for (const [field, amount] of Object.entries(amounts)) child[field] += amount;
      children.set(name, child);
    };
    for (const [key, entry] of this.keys) add(key, { keys: 1, bytes: sizeOf(key, entry) });
    for (const { key, bytes } of this.history) add(key, { historyBytes: bytes });
    return [...children.values()];
  }

  /** The used share of each quota, in no order. */
  shares() {
    return this.quotas.map((quota) => {
      const shares = [...totalsOf(this.keys, quota).values()].flatMap((total) =>
        limitsOf(quota).map(([unit, limit]) => total[unit] / Math.max(1, limit)),
      );
      return Math.max(0, ...shares);
    });
  }

  #exceeded(quota, keysBefore) {
    const before = totalsOf(keysBefore, quota);
    return [...totalsOf(this.keys, quota)].flatMap(([name, after]) =>
      limitsOf(quota)
        .filter(([unit, limit]) => after[unit] > Math.max(limit, before.get(name)?.[unit] ?? 0))
        .map(([unit, limit]) => ({ prefix: name.slice(1), unit, limit })),
    );
  }

  #run(step, compared, at) {
    const old = this.keys.get(step.key);
    const matching = (test) => [...this.keys].filter(([key, entry]) => test(key, entry));
    switch (step.type) {
      case "put": {
        const value = step.value === "keep" ? old.value : byteString(step.value);
        return this.#write(step.key, { value, lease: step.lease?.id ?? step.lease }, at);
      }
      case "increment": {
        const value = String(Number(old?.value ?? step.initial) + step.by);
        return this.#write(step.key, { value, lease: old?.lease }, at);
      }
      case "delete":
        for (const [key] of matching((each) => isIn(each, step.range ?? step)))
          this.#write(key, null, at);
        return;
      case "revoke":
      case "expire":
        for (const [key] of matching((_, { lease }) => lease === (step.id ?? step.ids[0])))
          this.#write(key, null, at);
        return;
      case "txn": {
        const holds = step.compares.every(({ key }) => compared.has(key));
        for (const each of holds ? step.success : step.failure) this.#run(each, compared, at);
        return;
      }
      case "import":
        for (const { changes } of step.revisions) {
          const revision = this.revision + 1;
          for (const each of changes) this.#run(each, compared, revision);
          this.revision = Math.max(this.revision, 2);
        }
        return;
      case "compact":
        this.history = this.history.filter(({ revision }) => revision >= step.revision);
        return;
      case "prefixQuota": {
        const { type, ...quota } = step.change;
        const others = this.quotas.filter(
          ({ prefix, isPerChild }) =>
            prefix !== quota.prefix || (type === "set" && isPerChild !== quota.isPerChild),
        );
        this.quotas = type === "set" ? [...others, quota] : others;
      }
    }
  }

  #write(key, entry, revision) {
    const old = this.keys.get(key);
    const bytes = old === undefined ? 0 : sizeOf(key, old) + (entry === null ? OVERHEAD : 0);
    if (bytes > 0) this.history.push({ key, bytes, revision });
    if (entry === null) this.keys.delete(key);
    else this.keys.set(key, entry);
    this.revision = revision;
  }
}

function limitsOf({ bytesMax, keysMax }) {
  return Object.entries({ bytes: bytesMax, keys: keysMax }).filter(([, limit]) => limit !== null);
}

function totalsOf(keys, { prefix, isPerChild }) {
  const totals = new Map();
  for (const [key, entry] of keys) {
    if (!key.startsWith(prefix)) continue;
    const name = isPerChild ? childOf(key, prefix, 1) : `p${prefix}`;
    const total = totals.get(name) ?? { keys: 0, bytes: 0 };
    totals.set(name, { keys: total.keys + 1, bytes: total.bytes + sizeOf(key, entry) });
  }
  return totals;
}
