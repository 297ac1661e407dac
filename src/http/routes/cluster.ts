/** Routes that show and change the members and the leader. They work on any node. */
import { z } from "zod";
import type { MemberView } from "../../service/members/cluster-view.ts";
import { ServiceError } from "../../net/request/errors.ts";
import type { KvService } from "../../service/kv-service.ts";
import {
  addMemberChange,
  MEMBER_RULE,
  memberName,
  peerUrlChange,
  memberChangeByName,
  MEMBER_PATTERNS,
} from "../../service/members/member-changes.ts";
import type { MemberChanges } from "../../service/members/members.ts";
import { type Code, noRoute, invalidParam } from "../errors.ts";
import {
  COMMON_ERRORS,
  MEMBERSHIP_REQUEST_HEADERS,
  component,
  json,
  NODE_REQUEST_HEADERS,
  NOT_SERVING_ERRORS,
} from "../openapi/common.ts";
import { type HttpResponse, jsonResponse } from "../responses.ts";
import { type RouteContext, route } from "../route.ts";
import { cluster, leader, member, members } from "../openapi/cluster-responses.ts";
import { wantsConfirmation } from "./confirmations.ts";
import { createReadCall } from "./long-poll.ts";

const MEMBERS = "/v1/cluster/members";
const LEADER = "/v1/cluster/leader";
/** Limits the changes so that their names and URLs fit into one request to the leader. */
const CHANGES_MAX = 64;

const name = z
  .string()
  .regex(MEMBER_PATTERNS.member, `use ${MEMBER_RULE}`)
  .describe(`the member name: ${MEMBER_RULE}`);
const peerUrl = z.string().describe("the URL at which other nodes reach it, without a path");

const memberBody = component("MemberRequest", "A member to add.", {
  name,
  peer_url: peerUrl,
  role: z
    .enum(["voter", "learner"])
    .optional()
    .describe("voter (default): it is a learner until it has caught up"),
  incarnation: z
    .string()
    .regex(MEMBER_PATTERNS.incarnation, `use ${MEMBER_RULE}`)
    .optional()
    .describe("identifies its data directory; by default, that of the first node to join"),
});

const names = z.array(name).default([]);
const changesBody = component(
  "MemberChanges",
  "An atomic set of 1 to 64 changes, each for a different member.",
  {
    add: z.array(memberBody).default([]),
    promote: names.describe("learners that become voters"),
    demote: names.describe("voters that become learners"),
    remove: names,
    move: z
      .array(z.strictObject({ name, peer_url: peerUrl }))
      .default([])
      .describe("members with new peer URLs"),
  },
);

const SHOW_ERRORS: readonly Code[] = [...COMMON_ERRORS, ...NOT_SERVING_ERRORS];
const CHANGE_ERRORS: readonly Code[] = [
  ...SHOW_ERRORS,
  "NO_LEADER",
  "COMMIT_TIMEOUT",
  "FORWARD_FAILED",
  "CONFIG_CHANGE_IN_PROGRESS",
  "UNSAFE_CHANGE",
];
const AT_LEADER =
  "Only the leader reports replication progress; on other nodes these fields are null.";
const readDefaults = { query: {}, headers: NODE_REQUEST_HEADERS };
const changeDefaults = { headers: MEMBERSHIP_REQUEST_HEADERS };
const NAMED_ERRORS: readonly Code[] = [...CHANGE_ERRORS, "MEMBER_NOT_FOUND", "ROUTE_NOT_FOUND"];

export const clusterRoutes = [
  route({
    query: {},
    headers: [...NODE_REQUEST_HEADERS, "Quorate-Confirm"],
    id: "getCluster",
    path: "/v1/cluster",
    summary: "Get the cluster",
    description: AT_LEADER,
    successes: { 200: json(cluster) },
    errors: [...SHOW_ERRORS, "NO_LEADER", "READ_TIMEOUT", "OVERLOADED"],
    async handle(context) {
      const { service, call, request } = context;
      if (!wantsConfirmation(request.headers)) return clusterResponse(context);
      // The audit log omits this read, because it returns no keys.
      const read = { ...createReadCall({ call, query: {} }), mayForward: true };
      const { storeRevision } = await service.reads.waitAndAuthorize(read);
      return clusterResponse(context, storeRevision);
    },
  }),
  route({
    ...readDefaults,
    id: "getMembers",
    path: MEMBERS,
    summary: "List members",
    description: AT_LEADER,
    successes: { 200: json(members) },
    errors: SHOW_ERRORS,
    handle: async (context) => jsonResponse({ members: membersOf(context) }),
  }),
  route({
    ...changeDefaults,
    id: "addMember",
    methods: ["post"],
    path: MEMBERS,
    summary: "Add a member",
    description:
      "The member starts as a learner, which receives the log but does not vote. One added as " +
      "a voter is promoted when it has caught up. Nodes started with --join send this request " +
      "themselves.",
    body: memberBody,
    successes: {
      200: json(cluster, [], "the member already exists"),
      201: json(cluster, ["Location"], "the member was added"),
    },
    errors: [...CHANGE_ERRORS, "MEMBER_EXISTS"],
    example: {
      url: MEMBERS,
      body: { name: "n4", peer_url: "http://10.0.0.4:5001", role: "learner" },
    },
    async handle(context) {
      const wanted = addOf(context.body);
      if (await makeChanges(context, [wanted])) return clusterResponse(context);
      const headers = { location: `${MEMBERS}/${wanted.id}` };
      return { ...clusterResponse(context), status: 201, headers };
    },
  }),
  route({
    ...changeDefaults,
    id: "changeMembers",
    methods: ["patch"],
    path: MEMBERS,
    summary: "Change several members atomically",
    description:
      "Either all changes are applied or none. To replace a member, send " +
      '{"promote":["n4"],"remove":["n1"]} once the learner n4 has caught up.',
    body: changesBody,
    successes: { 200: json(cluster) },
    errors: [...CHANGE_ERRORS, "MEMBER_EXISTS", "MEMBER_NOT_FOUND"],
    example: {
      url: MEMBERS,
      body: { add: [{ name: "n5", peer_url: "http://10.0.0.5:5001", role: "learner" }] },
    },
    handle: (context) => change(context, changesOf(context.body)),
  }),
  route({
    ...readDefaults,
    id: "getMember",
    path: `${MEMBERS}/{member}`,
    summary: "Get a member",
    description: AT_LEADER,
    successes: { 200: json(member) },
    errors: [...SHOW_ERRORS, "MEMBER_NOT_FOUND", "ROUTE_NOT_FOUND"],
    example: { url: `${MEMBERS}/n1` },
    async handle(context) {
      const wanted = nameIn(context.path);
      const found = membersOf(context).find((one) => one.name === wanted);
      if (found !== undefined) return jsonResponse(found);
      throw new ServiceError("MEMBER_NOT_FOUND", `${wanted} is not a member`);
    },
  }),
  route({
    ...changeDefaults,
    id: "removeMember",
    methods: ["delete"],
    path: `${MEMBERS}/{member}`,
    summary: "Remove a member",
    description:
      "The member stops serving clients. Its name can be reused, but its data directory cannot.",
    successes: { 200: json(cluster) },
    errors: NAMED_ERRORS,
    example: { url: `${MEMBERS}/n4` },
    handle: (context) => change(context, [memberChangeByName("remove", nameIn(context.path))]),
  }),
  ...(["promote", "demote"] as const).map((type) =>
    route({
      ...changeDefaults,
      id: `${type}Member`,
      methods: ["post"],
      path: `${MEMBERS}/{member}/${type}`,
      summary: type === "promote" ? "Promote a learner" : "Demote a voter",
      ...(type === "promote" && {
        description: "Fails unless the learner has caught up with the log.",
      }),
      successes: { 200: json(cluster) },
      errors: NAMED_ERRORS,
      example: { url: `${MEMBERS}/${type === "promote" ? "n1" : "n4"}/${type}` },
      handle: (context) =>
        change(context, [memberChangeByName(type, nameIn(context.path, `/${type}`))]),
    }),
  ),
  route({
    ...readDefaults,
    id: "getLeader",
    path: LEADER,
    summary: "Get the leader",
    successes: { 200: json(leader) },
    errors: [...SHOW_ERRORS, "NO_LEADER"],
    handle: async ({ service }) => leaderOf(service),
  }),
  route({
    ...changeDefaults,
    id: "transferLeadership",
    methods: ["post"],
    path: LEADER,
    summary: "Transfer leadership",
    description:
      "Transfers to the target, or to the member with the newest log. The body is optional.",
    body: component("LeaderRequest", "The new leader; by default, the most up-to-date voter.", {
      target: name.optional(),
    }),
    isBodyOptional: true,
    successes: { 200: json(leader) },
    errors: [...CHANGE_ERRORS, "MEMBER_NOT_FOUND"],
    example: { url: LEADER, body: { target: "n1" } },
    async handle({ service, call, request, body: { target } }) {
      rejectIdempotencyKey(request);
      await service.members.transfer(target === undefined ? null : memberName(target), call);
      return leaderOf(service);
    },
  }),
];

function clusterResponse(context: RouteContext, revision?: number): HttpResponse {
  const id = context.clusterId();
  const { foundingId } = context.service;
  const founding = foundingId !== null && foundingId !== id && { founding_id: foundingId };
  const view = context.service.members.view();
  return jsonResponse({
    cluster_id: id,
    ...founding,
    revision,
    leader: view.leader,
    term: view.term,
    configuration_index: view.configurationIndex,
    committed: view.committed,
    changing: view.changing,
    members: membersOf(context),
  });
}

async function change(context: RouteContext, changes: MemberChanges): Promise<HttpResponse> {
  await makeChanges(context, changes);
  return clusterResponse(context);
}

/** Applies the changes. Resolves to true if they were already in effect. */
function makeChanges(context: RouteContext, changes: MemberChanges): Promise<boolean> {
  const { service, call, request } = context;
  rejectIdempotencyKey(request);
  return service.members.change(changes, call);
}

/** Rejects an idempotency key, because membership changes are not deduplicated. */
function rejectIdempotencyKey({ headers }: RouteContext["request"]): void {
  if (headers["idempotency-key"] === undefined) return;
  throw invalidParam(
    "Idempotency-Key is not supported here: check the member list before you retry",
  );
}

function addOf({ name: id, peer_url: url, ...more }: z.output<typeof memberBody>) {
  const { role = "voter", incarnation = null } = more;
  return addMemberChange({ name: id, peerUrl: url, role, incarnation });
}

function changesOf(body: z.output<typeof changesBody>): MemberChanges {
  const changes = [
    ...body.add.map(addOf),
    ...(["promote", "demote", "remove"] as const).flatMap((type) => {
      return body[type].map((one) => memberChangeByName(type, one));
    }),
    ...body.move.map((one) => peerUrlChange(one.name, one.peer_url)),
  ];
  if (changes.length > 0 && changes.length <= CHANGES_MAX) return changes;
  throw invalidParam(`the body must have 1 to ${CHANGES_MAX} changes, and has ${changes.length}`);
}

/** Returns the member name in a path, without the suffix `end`. */
function nameIn(path: string, end = ""): string {
  const text = path.replace(/\/$/, "").slice(MEMBERS.length + 1);
  const named = end === "" ? text : text.slice(0, -end.length);
  if (named.includes("/") || !text.endsWith(end)) throw noRoute();
  return memberName(named);
}

/** Only operators see incarnations, because knowing one allows impersonating the member. */
function membersOf({ service, call }: RouteContext) {
  const isOperator = service.permissions.refusalOf(call, "operator") === null;
  return service.members.view().members.map((view) => {
    return { ...serializeMember(view), ...(!isOperator && { incarnation: "" }) };
  });
}

function serializeMember({ progress, ...view }: MemberView) {
  return {
    name: view.name,
    role: view.role,
    outgoing: view.outgoing,
    joining: view.joining,
    peer_url: view.peerUrl,
    client_url: view.clientUrl,
    incarnation: view.incarnation,
    since: view.since,
    matched: progress?.matched ?? null,
    lag: progress?.lag ?? null,
    last_contact_ms: progress === null ? null : Math.ceil(progress.lastContactMs),
    keeps_up: progress?.keepsUp ?? null,
    in_doubt: progress?.inDoubt ?? null,
  };
}

function leaderOf(service: KvService): HttpResponse {
  const { leader: name, term } = service.leadership;
  if (name !== null) return jsonResponse({ leader: name, client_url: service.leaderUrl, term });
  throw new ServiceError("NO_LEADER", "no leader is known");
}
