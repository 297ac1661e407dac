/** Planted bugs: unauthenticated peers, and a leader with a slow disk. */
import type { Mutation } from "../mutation.ts";

const plausible = "src/core/raft/plausibility.ts";
const admission = "src/service/peers/admission.ts";
const proofs = "src/service/peers/peer-verifier.ts";
const recover = "src/server/offline/recover.ts";
const peerServer = "src/net/peer/serving/peer-server.ts";
const tlsListener = "src/net/listener/tls.ts";
const revoked = "src/server/tls/certs/revoked.ts";
const signedTokens = "src/server/signed-tokens.ts";
const revocations = "src/server/tls/revocations.ts";

export const unauthenticatedPeers: readonly Mutation[] = [
  {
    id: "E15-absurd-term-is-believed",
    breaks: "An implausibly high term is accepted, after which the term cannot be incremented.",
    edits: [
      { file: plausible, from: "m.term > core.baseline.term + TERMS_AHEAD_MAX", to: "m.term < 0" },
    ],
  },
  {
    id: "E15-absurd-in-many-steps",
    breaks: "Many small increments push cluster time to its maximum.",
    edits: [
      {
        file: plausible,
        from: "isTimeTooHigh({ baseline }: Core",
        to: "isTimeTooHigh({ log }: Core",
      },
      { file: plausible, from: "baseline.time + MS", to: "log.lastTime + MS" },
    ],
    tests: ["test/core/raft/forged.test.ts"],
  },
  {
    id: "E15-name-is-proof-enough",
    breaks: "Knowing a member's name is enough to impersonate it.",
    edits: [
      { file: admission, from: 'if (!deps.isProven(sender)) return "later";', to: "void deps;" },
    ],
    tests: ["test/service/peers/admission.test.ts"],
  },
  {
    id: "E15-anybody-is-vouched-for",
    breaks: "A sender is verified once the members respond, even if they deny its identity.",
    edits: [
      {
        file: proofs,
        from: "responses).then(() => resolve(false)",
        to: "responses).then(() => resolve(true)",
      },
    ],
    tests: ["test/service/peers/peer-verifier.test.ts"],
  },
  {
    id: "E15-forged-term-stays",
    breaks: "`quorate recover` keeps a forged term that cannot be incremented.",
    edits: [{ file: recover, from: "< FORGED_THRESHOLD) return saved;", to: "> 0) return saved;" }],
    tests: ["test/server/offline/recover.slow.test.ts"],
  },
  {
    id: "E15-any-certificate-speaks-for-a-node",
    breaks: "A certificate issued for another name is accepted for a member at the peer port.",
    edits: [
      {
        file: peerServer,
        from: "if (isValidForAnyHost(certificate, [from, ...hosts])) return",
        to: "return",
      },
    ],
    tests: ["test/integration/tls-cluster.e2e.test.ts"],
  },
  {
    id: "E15-bad-certificate-is-good-enough",
    breaks: "Expired and revoked certificates are accepted.",
    edits: [{ file: tlsListener, from: "= socket.authorized", to: "= socket" }],
    tests: ["test/integration/tls.slow.test.ts"],
  },
  {
    id: "E15-revoked-client-stays",
    breaks: "An open connection survives the revocation of its certificate.",
    edits: [
      { file: revocations, from: "if (this.#hasRevoked(chain)) socket", to: "if (!chain) socket" },
    ],
    tests: ["test/integration/tls.slow.test.ts"],
  },
  {
    id: "E15-last-list-counts",
    breaks: "Of the revocation lists of two authorities, only one closes connections.",
    edits: [{ file: revoked, from: "    lists.flatMap(", to: "    lists.slice(-1).flatMap(" }],
    tests: ["test/cli/certs.e2e.test.ts"],
  },
  {
    id: "E15-early-upgrade-ends-the-node",
    breaks: "An unauthenticated upgrade behind a pipelined request crashes the node.",
    edits: [
      {
        file: "src/net/peer/serving/stream-server.ts",
        from: '!== "ERR_HTTP_SOCKET_ASSIGNED"',
        to: '!== ""',
      },
    ],
    tests: ["test/integration/tls.slow.test.ts"],
  },
  {
    id: "E15-upgrade-with-body-ends-the-node",
    breaks: "An unauthenticated upgrade with a truncated body crashes the node.",
    edits: [
      {
        file: "src/net/peer/serving/stream-server.ts",
        from: "if (stream !== socket)",
        to: "if (!stream)",
      },
    ],
    tests: ["test/integration/tls.slow.test.ts"],
  },
  {
    id: "E15-old-address-gets-plain-text",
    breaks: "A node with TLS trusts any server at an address with http://.",
    edits: [
      {
        file: "src/server/tls/connector.ts",
        from: "allowPlain ? requested : withTls(requested)",
        to: "requested",
      },
    ],
    tests: ["test/integration/tls-cluster.e2e.test.ts"],
  },
  {
    id: "E15-socket-is-taken-over",
    breaks: "A second node takes over the Unix socket of a running node, and gets its clients.",
    edits: [
      { file: "src/server/bootstrap/listen.ts", from: " && !(await isListening(path))", to: "" },
    ],
    tests: ["test/integration/unix-socket.e2e.test.ts"],
  },
  {
    id: "E15-token-for-a-removed-member",
    breaks: "A node sends its join token to the former address of a removed member.",
    edits: [
      {
        file: "src/server/members/moved-members.ts",
        from: "known = peers.members.",
        to: "known = peers.all.",
      },
    ],
    tests: ["test/server/members/moved-members.test.ts"],
  },
  {
    id: "E15-error-tells-the-path",
    breaks: "An error reveals the installation path to an unauthenticated client.",
    edits: [{ file: "src/http/asset-files.ts", from: "{1,40}", to: "+" }],
    tests: ["test/http/openapi.slow.test.ts"],
  },
  {
    id: "E15-cacert-without-tls",
    breaks: "A password is sent to host:port in plaintext, despite --cacert.",
    edits: [{ file: "src/cli/session.ts", from: '? "https" : "http"', to: '? "http" : "http"' }],
    tests: ["test/integration/tls-cluster.e2e.test.ts"],
  },
  {
    id: "E15-long-list-ends-the-node",
    breaks: "Reloading a long revocation list crashes the node.",
    edits: [{ file: "src/server/tls/certs/revoked.ts", from: "rawData, ANY_SIZE", to: "rawData" }],
    tests: ["test/cli/certs.e2e.test.ts"],
  },
  {
    id: "B8-token-ends-the-node",
    breaks: "A node starts with keys of the wrong type, and crashes at the first JWT.",
    edits: [{ file: signedTokens, from: "  await checkKeys({", to: "  void checkKeys, ({" }],
    tests: ["test/server/signed-tokens.test.ts"],
  },
  {
    id: "E14-slow-disk-leads",
    breaks: "A leader whose disk is slower than all others keeps the leadership.",
    edits: [
      {
        file: "src/service/placement/placement.ts",
        from: 'causes.push("lagging disk")',
        to: "void 0",
      },
    ],
    tests: ["test/service/placement/placement.test.ts", "test/service/placement/policy.test.ts"],
  },
  {
    id: "E14-leadership-goes-round",
    breaks: "A leader with a slow disk transfers leadership, though the other disks are as slow.",
    edits: [{ file: "src/core/raft/status.ts", from: "core.diskLagsAt(now) && ", to: "" }],
  },
];
