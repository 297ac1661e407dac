/** Planted bugs: clients that do not read, or send too much, and so block other clients. */
import type { Mutation } from "../mutation.ts";

export const overload: readonly Mutation[] = [
  {
    id: "B1-reads-on",
    breaks: "A connection is still read while its pipelined requests are queued.",
    edits: [
      {
        file: "src/net/listener/pipelining.ts",
        from: "this.#socket.pause();\n  };",
        to: "};",
      },
    ],
    tests: ["test/http/pipelines.test.ts"],
  },
  {
    id: "B2-one-has-all",
    breaks: "One client can take all connections, watches, backups and response memory.",
    edits: [
      {
        file: "src/lib/fair-shares.ts",
        from: "left >= (held + amount) * FREE_PART",
        to: "left >= 0",
      },
    ],
    tests: ["test/lib/fair-shares.test.ts", "test/http/connections.slow.test.ts"],
  },
  {
    id: "B2-given-back-twice",
    breaks: "Bytes that a watcher shares with others stay counted after it has sent them.",
    edits: [
      {
        file: "src/net/request/memory.ts",
        from: 'else this.add(next.holder, "unread", bytes.length);',
        to: "",
      },
    ],
    tests: ["test/net/request/memory.test.ts"],
  },
  {
    id: "B2-others-give-way",
    breaks: "Another client's request is evicted for a client that already holds more.",
    edits: [
      {
        file: "src/net/request/memory.ts",
        from: "shares.heldBy(client) <= share &&",
        to: "share >= 0 &&",
      },
    ],
    tests: ["test/net/request/memory.test.ts"],
  },
  {
    id: "B4-tiny-chunks",
    breaks: "A body may come in millions of chunks of a byte, each of which takes time to parse.",
    edits: [
      {
        file: "src/http/body-receiver.ts",
        from: "const TINY_CHUNKS_MAX = 10_000;",
        to: "const TINY_CHUNKS_MAX = 10_000_000;",
      },
    ],
    tests: ["test/http/body-receiver.test.ts"],
  },
  {
    id: "B5-silence-stays",
    breaks: "Idle connections at the peer port keep out active ones.",
    edits: [
      {
        file: "src/net/listener/connection-limits.ts",
        from: "untrusted.values().next().value?.destroy();",
        to: "socket.destroy();",
      },
    ],
    tests: ["test/net/peer/peer-server.test.ts"],
  },
  {
    id: "B5-stranger-stays",
    breaks: "Unauthenticated connections that make a permitted call keep out members.",
    edits: [
      {
        file: "src/net/peer/serving/peer-server.ts",
        from: '=== "unauthenticated") return sender;',
        to: '=== "unauthenticated") {\n    trust(request.raw.socket);\n    return sender;\n  }',
      },
    ],
    tests: ["test/net/peer/peer-server.test.ts"],
  },
  {
    id: "B6-backup-without-end",
    breaks: "An unread backup keeps all versions replaced since its start in memory.",
    edits: [
      {
        file: "src/service/backups.ts",
        from: "call.scope?.retain(() => backup.replacedBytes());",
        to: "",
      },
    ],
    tests: ["test/http/backup.slow.test.ts"],
  },
  {
    id: "B7-reads-all",
    breaks: "All connections with pending input are read in one turn.",
    edits: [
      {
        file: "src/net/listener/read-limit.ts",
        from: "!this.#scheduler.hasTime(this.#traffic)",
        to: "false",
      },
    ],
    tests: ["test/http/read-throttling.test.ts"],
  },
  {
    id: "B7-all-at-once",
    breaks: "All requests that arrive together start in one turn of the event loop.",
    edits: [
      {
        file: "src/net/listener/pipelining.ts",
        from: " && scheduler.mayStart(this.#trafficOf(response))",
        to: "",
      },
    ],
    tests: ["test/http/pipelines.test.ts"],
  },
  {
    id: "B7-all-accepted-at-once",
    breaks: "All gRPC connections queued during startup are set up in one turn.",
    edits: [
      {
        file: "src/server/bootstrap/stages/open-gate.ts",
        from: "null;\n    gate.serve(service, defer)",
        to: "null;\n    gate.serve(service)",
      },
    ],
    tests: ["test/server/bootstrap/stages/open-gate.test.ts"],
  },
  {
    id: "B7-all-let-in-at-once",
    breaks: "All requests queued during startup start in one turn.",
    edits: [
      { file: "src/server/bootstrap/stages/open-gate.ts", from: "defer(run);", to: "run();" },
    ],
    tests: ["test/server/bootstrap/stages/open-gate.test.ts"],
  },
  {
    id: "B8-page-ends-the-node",
    breaks: "A request for the OpenAPI document crashes the node if no thread can be started.",
    edits: [
      {
        file: "src/http/static-responses.ts",
        from: 'throw new ServiceError("NOT_READY", `this document is unavailable: ${why}`);',
        to: "throw new Error(why);",
      },
    ],
    tests: ["test/http/docs.test.ts"],
  },
  {
    id: "B8-watch-outlives-its-client",
    breaks: "A pipelined watch keeps running after its connection is closed.",
    edits: [
      {
        file: "src/net/listener/client.ts",
        from: "else if (response.socket === null)",
        to: "else if (response.socket === undefined)",
      },
    ],
    tests: ["test/http/pipelines.test.ts"],
  },
  {
    id: "B11-strangers-fill-the-disk",
    breaks: "Unauthenticated requests write to the audit log without a rate limit.",
    edits: [
      {
        file: "src/server/audit-log.ts",
        from: "limit.waitMs(entry.client, now) > 0",
        to: "now < 0",
      },
    ],
    tests: ["test/integration/audit.e2e.test.ts"],
  },
  {
    id: "B2-large-headers-are-kept",
    breaks: "An unauthenticated call expands a few bytes to 512 KiB of retained headers.",
    edits: [
      {
        file: "src/net/http2/hpack.ts",
        from: "return bytes <= this.listBytesMax ? fields : null;",
        to: "return fields;",
      },
    ],
    tests: ["test/net/grpc/server.test.ts"],
  },
  {
    id: "B2-waiting-calls-buffer-freely",
    breaks: "A gRPC call that waits for admission buffers a megabyte that is not counted.",
    edits: [
      {
        file: "src/etcd/api/inbound-queue.ts",
        from: "this.#queuedBytes + this.#transportBytes",
        to: "this.#queuedBytes",
      },
    ],
    tests: ["test/net/grpc/server.test.ts"],
  },
  {
    id: "B2-backlog-is-not-counted",
    breaks: "Thousands of paused, unauthenticated calls each hold a megabyte of requests.",
    edits: [
      {
        file: "src/etcd/api/inbound-queue.ts",
        from: "this.#queuedBytes + this.#transportBytes",
        to: "this.#transportBytes",
      },
    ],
    tests: ["test/net/grpc/server.test.ts"],
  },
  {
    id: "B2-small-responses-are-not-counted",
    breaks: "An unauthenticated client leaves thousands of small responses unread in each call.",
    edits: [
      {
        file: "src/net/request/response-stream.ts",
        from: "PART_BYTES + (isShared ? 0 : bytes.length)",
        to: "0",
      },
    ],
    tests: ["test/net/request/memory.test.ts"],
  },
];
