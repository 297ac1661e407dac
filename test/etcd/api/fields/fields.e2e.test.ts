/**
 * In protobuf, a missing field reads as zero. So each response field of etcd 3.7.4 must be set, or
 * listed in the manual. record.ts wrote what etcd declares and sets.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type DescField, ScalarType } from "@bufbuild/protobuf";
import { expect, onTestFinished, test } from "vitest";
import { Election } from "../../../../src/etcd/proto/election_pb.ts";
import { KV } from "../../../../src/etcd/proto/etcd_pb.ts";
import { Lock } from "../../../../src/etcd/proto/lock_pb.ts";
import {
  memberChangeByName,
  peerUrlChange,
} from "../../../../src/service/members/member-changes.ts";
import { Lab, within } from "../../../service/lab.ts";
import { eventually } from "../../../support/until.ts";
import { serveEtcdOn } from "../etcd-site.ts";
import recorded from "./recorded.json" with { type: "json" };
import { tour, type Urls } from "./tour.ts";
import { overGateway, overGrpc } from "./transports.ts";

const MANUAL = join(import.meta.dirname, "../../../../docs/ETCD-COMPATIBILITY.md");
const METHODS = [...KV.file.services, Lock, Election].flatMap(({ methods }) => methods);

/** The fields in the first column of the manual's table. A row counts if it states an effect. */
function listedFields(): string[] {
  const sections = readFileSync(MANUAL, "utf8").split(/^## /m);
  const table = sections.find((text) => text.startsWith("Empty response fields")) ?? "";
  const rows = [...table.matchAll(/^\|(.+?)\|.+\|$/gm)];
  return rows.flatMap(([, fields]) => fields.match(/\w+\.\w+/g) ?? []);
}

function declarationOf(field: DescField): string {
  const type = (field.message ?? field.enum)?.name ?? ScalarType[field.scalar].toLowerCase();
  return `${field.number} ${field.fieldKind === "list" ? "repeated " : ""}${type}`;
}

async function startCluster(): Promise<Urls> {
  const lab = await Lab.start(["n1", "n2"]);
  const [voter, other] = [await lab.leader(), await lab.follower()];
  const [leader, learner] = [await serveEtcdOn(lab, voter), await serveEtcdOn(lab, other)];
  onTestFinished(() => learner.site.close().finally(() => leader.close()));
  // The lab's members start without peer URLs, because they use no network.
  const addresses = lab.nodes.map(({ id }) => peerUrlChange(id, `http://${id}.test:2380`));
  for (const change of [memberChangeByName("demote", other.id), ...addresses]) {
    await eventually(() => voter.service.members.change([change], within()));
  }
  await lab.leader();
  // The leader must stay, even on a busy machine.
  lab.stopClock();
  return { leader: leader.url, learner: learner.url };
}

test("responses declare etcd's fields, with their numbers and types", () => {
  const messages = new Set(METHODS.map(({ output }) => output));
  const declared: Record<string, string> = {};
  for (const { name, fields } of messages) {
    for (const field of fields) {
      declared[`${name}.${field.name}`] = declarationOf(field);
      if (field.message !== undefined) messages.add(field.message);
    }
  }
  expect(declared).toEqual(recorded.declared);
});

test("etcd's response to every method is recorded", () => {
  const names = new Set(Object.keys(recorded.steps).map((step) => step.split(" ")[0]));
  expect(names).toEqual(new Set(METHODS.map(({ name }) => name)));
});

test.each([
  ["gRPC", overGrpc],
  ["the gateway", overGateway],
])("over %s, each field is set as in etcd, or listed in the manual", async (_name, transport) => {
  const { steps, fields } = await tour(transport, await startCluster());
  const listed = listedFields();
  const neverSet = Object.keys(recorded.declared).filter((field) => !fields.has(field));
  expect.soft(neverSet.toSorted()).toEqual(listed.toSorted());
  const missing = Object.entries(recorded.steps).flatMap(([step, paths]) => {
    const { output } = METHODS.find(({ name }) => step.startsWith(`${name} `));
    const isListed = (path: string) => listed.includes(`${output.name}.${path.split(".")[0]}`);
    const set = steps[step]?.split(" ") ?? [];
    const unset = paths.split(" ").filter((path) => !set.includes(path) && !isListed(path));
    return unset.map((path) => `${step}: ${path}`);
  });
  expect(missing).toEqual([]);
});
