/** The service Cluster. Members have names here, which etcd finds out when they join. */
import type { Call } from "../request/call.ts";
import type { MemberView } from "../cluster/cluster-view.ts";
import { ServiceError } from "../request/errors.ts";
import { addChange, moveChange, namedChange, type NewMember } from "../cluster/member-changes.ts";
import type { MemberChanges } from "../cluster/members.ts";
import type { Backend } from "./backend.ts";
import type { Handlers } from "../grpc/exchange.ts";
import { readCallOf } from "./kv.ts";
import type { Cluster } from "./proto/etcd_pb.ts";
import { failure } from "../grpc/status.ts";

export function clusterHandlers(backend: Backend, healthyMs: number): Handlers<typeof Cluster> {
  const nameOf = (id: bigint) => {
    const name = backend.nameOf(id);
    if (name === null) throw failure("memberNotFound");
    return name;
  };
  const change = async (wanted: MemberChanges[number], call: Call) => {
    await backend.service.members.change([wanted], call);
    return { header: backend.headerWithoutRevision(), members: backend.members() };
  };
  return {
    async memberList({ linearizable }, { call }) {
      const { reads } = backend.service;
      if (linearizable) await reads.reached(readCallOf(call, false));
      return { header: backend.headerWithoutRevision(), members: backend.members() };
    },

    /** The new member has to be started with this name, and with `--join`. */
    async memberAdd({ peerURLs, isLearner }, { call }) {
      backend.service.permissions.mustBeOperator(call);
      const peerUrl = onlyOf(peerURLs);
      const name = nameFor(peerUrl);
      const role = isLearner ? "learner" : "voter";
      const { members } = backend.service.members.view();
      if (members.some((member) => member.peerUrl === peerUrl)) throw failure("memberExists");
      const hasLearner = members.some((member) => member.role === "learner" && !member.joining);
      if (isLearner && hasLearner) throw failure("tooManyLearners");
      mustBeHealthy(backend, healthyMs);
      const changed = await change(newMember({ name, peerUrl, role, incarnation: null }), call);
      const member = changed.members.find(({ ID }) => ID === backend.idOf(name));
      return { ...changed, ...(member !== undefined && { member }) };
    },

    async memberRemove({ ID }, { call }) {
      backend.service.permissions.mustBeOperator(call);
      const name = nameOf(ID);
      if (roleOf(backend, name) !== "learner") mustBeHealthy(backend, healthyMs);
      return change(namedChange("remove", name), call);
    },

    async memberUpdate({ ID, peerURLs }, { call }) {
      backend.service.permissions.mustBeOperator(call);
      const peerUrl = onlyOf(peerURLs);
      return change(moveChange(nameOf(ID), peerUrl), call);
    },

    async memberPromote({ ID }, { call }) {
      backend.service.permissions.mustBeOperator(call);
      const name = nameOf(ID);
      if (roleOf(backend, name) !== "learner") throw failure("notLearner");
      try {
        return await change(namedChange("promote", name), call);
      } catch (error) {
        const isBehind = error instanceof ServiceError && error.code === "UNSAFE_CHANGE";
        throw isBehind ? failure("learnerNotReady") : error;
      }
    },
  };
}

/** A member that starts again and again may be here just now, and gone after the change. */
function mustBeHealthy({ service: { members } }: Backend, healthyMs: number): void {
  const isAlone = members.view().members.filter(({ role }) => role === "voter").length === 1;
  if (!isAlone && members.leaderMs < healthyMs) throw failure("unhealthy");
}

function roleOf({ service }: Backend, name: string): MemberView["role"] | undefined {
  return service.members.view().members.find((member) => member.name === name)?.role;
}

/** Members have one peer URL here. */
function onlyOf([peerUrl, ...others]: readonly string[]): string {
  if (peerUrl === undefined || others.length > 0) throw failure("badMemberUrls");
  return peerUrl;
}

function newMember(member: NewMember): MemberChanges[number] {
  try {
    return addChange(member);
  } catch (error) {
    throw error instanceof ServiceError ? failure("badMemberUrls") : error;
  }
}

/** Names a member of which only the peer URL is known: `http://10.0.0.4:5001` is 10.0.0.4-5001. */
function nameFor(peerUrl: string): string {
  return peerUrl
    .replace(/^https?:\/\//, "")
    .replaceAll(/[^\w.-]+/g, "-")
    .replace(/-$/, "");
}
