/** Planted bugs: clients that do not read, or send too much, and so block other clients. */
import type { Mutation } from "../mutation.ts";

export const crowds: readonly Mutation[] = [
  {
    id: "B1-reads-on",
    breaks: "A connection is read on while its requests wait for each other.",
    edits: [
      {
        file: "src/net/pipelining.ts",
        from: "this.#socket.pause();\n  };",
        to: "};",
      },
    ],
    tests: ["test/http/pipelines.test.ts"],
  },
  {
    id: "B2-one-has-all",
    breaks: "One client can have all connections, watches, backups and room for answers.",
    edits: [
      {
        file: "src/lib/fair-shares.ts",
        from: "left >= (held + amount) * FREE_PART",
        to: "left >= 0",
      },
    ],
    tests: ["test/lib/fair-shares.test.ts", "test/http/connections.test.ts"],
  },
  {
    id: "B2-given-back-twice",
    breaks: "What a watcher holds is counted on after it was taken, where others hold it, too.",
    edits: [
      {
        file: "src/request/memory.ts",
        from: 'else this.add(next.holder, "unread", bytes.length);',
        to: "",
      },
    ],
    tests: ["test/request/memory.test.ts"],
  },
  {
    id: "B2-others-give-way",
    breaks: "What another client has is given up for one who has too much.",
    edits: [
      {
        file: "src/request/memory.ts",
        from: "shares.heldBy(client) <= share &&",
        to: "share >= 0 &&",
      },
    ],
    tests: ["test/request/memory.test.ts"],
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
    breaks: "Silent connections at the peer port keep out those that speak.",
    edits: [
      {
        file: "src/net/connection-limits.ts",
        from: "untrusted.values().next().value?.destroy();",
        to: "socket.destroy();",
      },
    ],
    tests: ["test/transport/peer-server.test.ts"],
  },
  {
    id: "B5-stranger-stays",
    breaks: "Connections that ask what anybody may ask keep out those of members.",
    edits: [
      {
        file: "src/transport/peer-server.ts",
        from: '=== "strangers") return sender;',
        to: '=== "strangers") {\n    trust(request.raw.socket);\n    return sender;\n  }',
      },
    ],
    tests: ["test/transport/peer-server.test.ts"],
  },
  {
    id: "B6-backup-without-end",
    breaks: "A backup that nobody reads keeps all that is replaced meanwhile in memory.",
    edits: [
      {
        file: "src/service/backups.ts",
        from: "call.scope?.retain(() => backup.replacedBytes());",
        to: "",
      },
    ],
    tests: ["test/http/backup.test.ts"],
  },
  {
    id: "B7-reads-all",
    breaks: "All connections that bring something at the same moment are read in one turn.",
    edits: [
      {
        file: "src/net/pipelining.ts",
        from: "paused !== null || scheduler.hasTime()",
        to: "paused === null",
      },
    ],
    tests: ["test/http/read-throttling.test.ts"],
  },
  {
    id: "B7-all-at-once",
    breaks: "All requests that come at the same moment begin in one turn of the event loop.",
    edits: [
      {
        file: "src/net/pipelining.ts",
        from: " && scheduler.hasTime()",
        to: "",
      },
    ],
    tests: ["test/http/pipelines.test.ts"],
  },
  {
    id: "B7-all-accepted-at-once",
    breaks: "All connections of gRPC that came while the node started are set up in one turn.",
    edits: [
      {
        file: "src/server/open-gate.ts",
        from: "null;\n    gate.serve(service, defer)",
        to: "null;\n    gate.serve(service)",
      },
    ],
    tests: ["test/server/open-gate.test.ts"],
  },
  {
    id: "B7-all-let-in-at-once",
    breaks: "All requests that came while the node started are begun in one turn.",
    edits: [{ file: "src/server/open-gate.ts", from: "defer(run);", to: "run();" }],
    tests: ["test/server/open-gate.test.ts"],
  },
  {
    id: "B8-page-ends-the-node",
    breaks: "A request for the API description ends the node if no thread can be started.",
    edits: [
      {
        file: "src/http/documents.ts",
        from: 'throw new ServiceError("NOT_READY", `this document is unavailable: ${why}`);',
        to: "throw new Error(why);",
      },
    ],
    tests: ["test/http/docs.test.ts"],
  },
  {
    id: "B8-watch-outlives-its-client",
    breaks: "A watch behind another answer goes on when its connection is closed.",
    edits: [
      {
        file: "src/net/client.ts",
        from: "else if (response.socket === null)",
        to: "else if (response.socket === undefined)",
      },
    ],
    tests: ["test/http/pipelines.test.ts"],
  },
  {
    id: "B11-strangers-fill-the-disk",
    breaks: "Requests without a password or token write lines to the audit log without bound.",
    edits: [
      {
        file: "src/server/audit-log.ts",
        from: "limit.waitMs(record.client, now) > 0",
        to: "now < 0",
      },
    ],
    tests: ["test/integration/audit.e2e.test.ts"],
  },
  {
    id: "B2-large-headers-are-kept",
    breaks: "A stranger sends a few bytes, and the call keeps half a megabyte of headers.",
    edits: [
      {
        file: "src/http2/hpack.ts",
        from: "return bytes <= this.listBytesMax ? fields : null;",
        to: "return fields;",
      },
    ],
    tests: ["test/grpc/server.test.ts"],
  },
  {
    id: "B2-waiting-calls-buffer-freely",
    breaks: "A call of gRPC that waits to be let in takes a megabyte that nothing counts.",
    edits: [
      {
        file: "src/etcd/inbound-queue.ts",
        from: "this.#queuedBytes + this.#transportBytes",
        to: "this.#queuedBytes",
      },
    ],
    tests: ["test/grpc/server.test.ts"],
  },
  {
    id: "B2-backlog-is-not-counted",
    breaks: "A stranger leaves a megabyte of requests in each of thousands of paused calls.",
    edits: [
      {
        file: "src/etcd/inbound-queue.ts",
        from: "this.#queuedBytes + this.#transportBytes",
        to: "this.#transportBytes",
      },
    ],
    tests: ["test/grpc/server.test.ts"],
  },
  {
    id: "B2-small-responses-are-not-counted",
    breaks: "A stranger leaves thousands of small responses unread in each of its calls.",
    edits: [
      {
        file: "src/request/response-stream.ts",
        from: "PART_BYTES + (isShared ? 0 : bytes.length)",
        to: "0",
      },
    ],
    tests: ["test/request/memory.test.ts"],
  },
];
