/** The settings of a node's addresses, its cluster and the timing of Raft. */
import { resolve } from "node:path";
import { z } from "zod";
import {
  allowedHosts,
  allowedOrigins,
  booleanValue,
  clientUrls,
  clusterIds,
  durationInUnit,
  listenAddresses,
  listenPorts,
  memberUrls,
  nodeName,
  oneOf,
  peerUrls,
  wholeNumber,
} from "../values.ts";
import type { SettingsTable } from "./setting.ts";

export const addresses = {
  name: {
    value: "name",
    help: "The name of this node, which must be unique in the cluster.",
    byDefault: "n1",
    parse: nodeName(),
  },
  dataDir: {
    value: "path",
    help: "The directory in which this node stores its data.",
    byDefault: "./quorate-data",
    parse: z
      .string()
      .min(1, "name a directory")
      .transform((path) => resolve(path)),
  },
  clientListen: {
    value: "host:port,…",
    help: "The addresses to listen on for clients, as host:port, unix:path or URLs.",
    byDefault: "127.0.0.1:4001",
    parse: listenAddresses(),
  },
  clientUrl: {
    value: "url,…",
    help: "The URLs at which clients reach this node, which may have a path behind a proxy.",
    byDefault: "http://<client-listen>",
    parse: clientUrls(),
    unset: [],
  },
  allowHost: {
    value: "name,…",
    help: "Additional host names that clients may use for this node, or * for any name.",
    byDefault: "none",
    parse: allowedHosts(),
    unset: [],
  },
  allowOrigin: {
    value: "origin,…",
    help: "The origins of web pages that may use this node, or * to let any page read.",
    byDefault: "none",
    parse: allowedOrigins(),
    unset: [],
  },
  peerListen: {
    value: "host:port,…",
    help: "The addresses to listen on for other nodes, as host:port or URLs.",
    byDefault: "127.0.0.1:5001",
    parse: listenPorts(),
  },
  peerUrl: {
    value: "url,…",
    help: "The URLs at which other nodes reach this node. They use only the first URL.",
    byDefault: "as in --initial-cluster, else http://<peer-listen>",
    parse: peerUrls(),
    unset: [],
  },
} as const satisfies SettingsTable;

export const membership = {
  initialCluster: {
    value: "name=url,…",
    help: "The names and peer URLs of all members of a new cluster, the same on every node.",
    byDefault: "this node alone",
    parse: memberUrls(),
    unset: null,
  },
  initialClusterState: {
    value: "state",
    help: "Whether to found a cluster (new), or join one that has added this node (existing).",
    byDefault: "new",
    parse: oneOf(["new", "existing"]),
  },
  initialClusterToken: {
    value: "text",
    help: "A token that distinguishes clusters with the same --initial-cluster.",
    byDefault: "none",
    parse: z.string(),
    unset: null,
  },
  ignoreCallers: {
    value: "cluster,…",
    help:
      "Let a node that has founded a cluster alone keep serving although these other clusters " +
      "call it as their member. Give their ids, all or none.",
    byDefault: "none",
    parse: clusterIds(),
    unset: [],
  },
  maxLearners: {
    value: "count",
    help: "The maximum number of learners that can be added through the etcd API.",
    byDefault: "1",
    parse: wholeNumber(0, 255),
  },
  join: {
    value: "url,…",
    help: "The client URLs of members of a running cluster that this node joins.",
    byDefault: "none",
    parse: clientUrls(),
    unset: [],
  },
  joinToken: {
    value: "token",
    help: "An operator's token for --join, needed if the cluster has authentication enabled.",
    byDefault: "none",
    parse: z.string().trim().min(1, "give a token"),
    unset: null,
  },
} as const satisfies SettingsTable;

export const timing = {
  heartbeatMs: {
    value: "ms",
    help: "The interval at which the leader sends heartbeats.",
    byDefault: "a fifth of --election-ms, at most 100",
    parse: durationInUnit("ms", 10, 10_000),
    unset: 0,
  },
  electionMs: {
    value: "ms",
    help: "A node starts an election after one to two times this long with a silent leader.",
    byDefault: "500",
    parse: durationInUnit("ms", 50, 100_000),
  },
  leaseDrift: {
    value: "percent",
    help: "Let the leader serve reads from a lease, if clocks drift by at most this percentage.",
    byDefault: "off",
    parse: z
      .string()
      .trim()
      .toLowerCase()
      .regex(/^(off|[1-9]|[1-4]\d|50)$/, "use off, or a whole number from 1 to 50")
      .transform((text) => (text === "off" ? null : Number(text))),
  },
  slowDiskHandover: {
    value: "bool",
    help: "Let this node hand over the leadership if its disk is much slower than the others.",
    byDefault: "true",
    parse: booleanValue(),
  },
  slowLinkHandover: {
    value: "bool",
    help: "Let this node hand over the leadership if its slow link makes writes late.",
    byDefault: "true",
    parse: booleanValue(),
  },
} as const satisfies SettingsTable;
