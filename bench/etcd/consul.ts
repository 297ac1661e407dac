/** Consul's servers, which take part in the HTTP loads. They run without TLS or peer proxies. */
import { KEY, type ServerKind } from "./cluster.ts";

export const CONSUL: ServerKind = {
  name: "consul",
  probes: {
    // A consistent read needs a leader with a quorum.
    readyPath: "/v1/catalog/nodes?consistent",
    leader: { path: "/v1/agent/self", pattern: /"leader":\s*"true"/ },
    write: { path: `/v1/kv/${KEY}`, method: "PUT", body: {} },
  },
  command: ({ at, port, peerPort, folder }) => [
    "consul",
    "agent",
    "-server",
    "-bootstrap-expect=3",
    `-node=n${at}`,
    `-data-dir=${folder}`,
    "-bind=127.0.0.1",
    "-client=127.0.0.1",
    `-http-port=${port + at}`,
    `-server-port=${peerPort}`,
    `-serf-lan-port=${port + 10 + at}`,
    "-serf-wan-port=-1",
    "-dns-port=-1",
    `-retry-join=127.0.0.1:${port + 10}`,
    "-retry-interval=250ms",
    "-log-level=err",
    "-hcl=disable_update_check = true",
    "-hcl=connect { enabled = false }",
    // All clients share one address, for which the default limit is 200.
    "-hcl=limits { http_max_conns_per_client = 10000 }",
    // An election can follow each pause. Its timeout is 2 s here, instead of 5 s.
    "-hcl=performance { raft_multiplier = 2 }",
    // A paused server must stay a member.
    "-hcl=autopilot { cleanup_dead_servers = false }",
  ],
};
