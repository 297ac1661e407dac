/** Planted bugs: divergent states and their detection. */
import type { Mutation } from "../mutation.ts";

const check = "src/service/consistency/divergence.ts";
const hash = "src/core/kv/state-hash.ts";
const consistencyCheck = "src/service/consistency/consistency-check.ts";
const gate = "src/service/gate.ts";
const page = "src/core/kv/digest.ts";
const quarantine = "src/server/quarantine.ts";
const store = "src/core/kv/store.ts";

const kv = ["test/core/kv/digest.test.ts"];
const service = ["test/service/consistency/divergence.test.ts"];
const integration = ["test/integration/divergence.full.test.ts"];

export const divergence: readonly Mutation[] = [
  {
    id: "D4-chain-without-results",
    breaks: "The state hash covers the commands, but not their results.",
    edits: [{ file: hash, from: "    digest.bytes(out.finish());\n", to: "" }],
    tests: kv,
  },
  {
    id: "D4-places-mixed-up",
    breaks: "The hash of an older command count is returned for one that is no longer retained.",
    edits: [
      {
        file: hash,
        from: "    if (this.commands[slot] !== commands) return null;\n",
        to: "",
      },
    ],
    tests: [...kv, ...service],
  },
  {
    id: "D4-page-without-values",
    breaks: "The page digest does not cover values.",
    edits: [{ file: page, from: "    digest.bytes(value);\n", to: "" }],
    tests: kv,
  },
  {
    id: "D4-page-tells-what-is-purged",
    breaks: "The digest of a page depends on which deleted keys a node has purged.",
    edits: [
      {
        file: page,
        from: "digest.u32(next === null ? 0 : 1);",
        to: 'digest.bytes(byteStringToBytes(next ?? ""));',
      },
    ],
    tests: kv,
  },
  {
    id: "D4-walk-of-one-page",
    breaks: "The consistency check compares only the first page, repeatedly.",
    edits: [
      {
        file: check,
        from: "comparison.start = own.next ?? FIRST_KEY;",
        to: "comparison.start = FIRST_KEY;",
      },
    ],
    tests: service,
  },
  {
    id: "D4-verdict-is-not-told",
    breaks: "The leader detects a divergent node, but never sends it the majority's digest.",
    edits: [
      {
        file: check,
        from: "comparison.majority = { round, chain, page };",
        to: "comparison.majority = null;",
      },
    ],
    tests: service,
  },
  {
    id: "D4-minority-is-right",
    breaks: "Any reported digest counts as correct, even without a majority.",
    edits: [
      {
        file: check,
        from: 'tally(configuration, votes) === "won"',
        to: 'tally(configuration, votes) !== "lost"',
      },
    ],
    tests: service,
  },
  {
    id: "D4-silence-is-another-state",
    breaks: "A node without a digest of its own treats the majority's as a mismatch.",
    edits: [
      {
        file: consistencyCheck,
        from: "return own !== null && others !== null && own !== others;",
        to: "return others !== null && own !== others;",
      },
    ],
    tests: service,
  },
  {
    id: "D4-verdict-of-another-round",
    breaks: "The majority's digest of an older round is compared with that of the latest round.",
    edits: [
      {
        file: consistencyCheck,
        from: "if (request.term !== term || request.round !== majority.round) return;",
        to: "if (request.term !== term) return;",
      },
    ],
    tests: service,
  },
  {
    id: "D4-wrong-state-is-served",
    breaks: "A node with known divergence keeps serving clients.",
    edits: [
      {
        file: gate,
        from: "if (this.quarantined !== null) throw",
        to: "if (false) throw",
      },
    ],
    tests: integration,
  },
  {
    id: "D4-wrong-leader-leads-on",
    breaks: "A leader with known divergence does not step down.",
    edits: [{ file: quarantine, from: "  parts.opened.node.retire();\n", to: "" }],
    tests: integration,
  },
  {
    id: "D4-restart-forgets",
    breaks: "A restart ends the quarantine of a divergent node.",
    edits: [
      {
        file: quarantine,
        from: "disk.list().includes(QUARANTINE_FILE)",
        to: "disk.list().includes(`another-${QUARANTINE_FILE}`)",
      },
    ],
    tests: integration,
  },
  {
    id: "D5-chain-begins-anew",
    breaks: "A restored node restarts its state hash from zero.",
    edits: [
      { file: store, from: "      this.hash = new StateHash({ commands, hash });\n", to: "" },
    ],
    tests: ["test/core/kv"],
  },
  {
    id: "D5-chain-of-a-later-moment",
    breaks: "A snapshot has the state hash from when it was written, not when it was frozen.",
    edits: [{ file: hash, from: "hash: this.digest.copy()", to: "hash: this.digest" }],
    tests: kv,
  },
];
