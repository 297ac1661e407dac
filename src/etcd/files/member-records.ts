/** Decodes the records in which etcd describes its members: log entries, snapshots and JSON. */
import { z } from "zod";
import { MalformedError } from "../../lib/bytes.ts";
import { crc32c } from "../../lib/crc32c.ts";
import { DecodedMessage } from "./protobuf.ts";
import { v2RequestIn } from "./v2-keys.ts";
import { type ConfState, decodeConfState, Entry } from "./wal.ts";
import { jsonOrNull } from "../../lib/json.nodejs.ts";

export interface EtcdMember {
  readonly id: bigint;
  /** Empty if the member was added but has not started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/** A proposed membership change. etcd validates it when it applies the entry, and may reject it. */
export type MemberChange =
  | ({ readonly type: "add" } & EtcdMember)
  | { readonly type: "promote" | "remove"; readonly id: bigint }
  | ({ readonly type: "update" } & Pick<EtcdMember, "id" | "peerUrls">)
  | ({ readonly type: "publish" } & Pick<EtcdMember, "id" | "name" | "clientUrls">);

/** The content of a `.snap` file. */
export interface RaftSnapshot extends ConfState {
  /** From the v2 store. Their `isLearner` can differ from the role in Raft. */
  readonly members: readonly EtcdMember[];
  readonly removed: readonly bigint[];
  /** The paths of the keys that clients have in the v2 store. */
  readonly v2Keys: readonly string[];
}

/** raftpb.ConfChangeType. */
const ChangeType = { addVoter: 0, remove: 1, update: 2, addLearner: 3 } as const;
/** Fields of etcdserverpb.InternalRaftRequest. */
const Request = { publish: 1301 } as const;
const ATTRIBUTES_PATH = /^\/0\/members\/([0-9a-f]{1,16})\/attributes$/;

const urls = z
  .array(z.string())
  .nullish()
  .transform((list) => list ?? []);
const memberJson = z.object({
  name: z.string().default(""),
  peerURLs: urls,
  clientURLs: urls,
  isLearner: z.boolean().default(false),
  isPromote: z.boolean().default(false),
});

interface V2Node {
  readonly Value: string;
  readonly Children: Readonly<Record<string, V2Node>> | null;
}
const v2Node: z.ZodType<V2Node> = z.object({
  Value: z.string(),
  Children: z.lazy(() => z.record(z.string(), v2Node).nullable()),
});
/** Folder 0 describes the cluster, and folder 1 has the keys of clients. */
const v2StoreJson = z.object({
  Root: z.object({
    Children: z.object({
      0: v2Node.optional(),
      1: v2Node.optional(),
    }),
  }),
});

/** Returns null if the entry does not change a member. Throws MalformedError. */
export function decodeMemberChange(kind: number, data: Uint8Array): MemberChange | null {
  const fields = new DecodedMessage(data);
  return kind === Entry.memberChange ? decodeConfChange(fields) : decodePublish(fields);
}

function decodeConfChange(change: DecodedMessage): MemberChange {
  const [type, id] = [change.number(2), BigInt(change.uint64(3))];
  if (type === ChangeType.remove) return { type: "remove", id };
  const json = textOf(change.bytes(4));
  const member = decodeMember(id, json);
  if (type === ChangeType.update) return { type: "update", id, peerUrls: member.peerUrls };
  if (type !== ChangeType.addVoter && type !== ChangeType.addLearner) {
    throw new MalformedError(`a membership change of type ${type}`);
  }
  if (parseMember(id, json).isPromote) return { type: "promote", id };
  return { type: "add", ...member, isLearner: type === ChangeType.addLearner };
}

/** A member publishes its name and client URLs at each start: until etcd 3.5, by the v2 API. */
function decodePublish(request: DecodedMessage): MemberChange | null {
  if (request.present.includes(Request.publish)) {
    const body = request.message(Request.publish);
    const attributes = body.message(2);
    const [name, clientUrls] = [textOf(attributes.bytes(1)), attributes.allBytes(2).map(textOf)];
    return { type: "publish", id: BigInt(body.uint64(1)), name, clientUrls };
  }
  const v2 = v2RequestIn(request);
  if (v2 === null) return null;
  const hex = ATTRIBUTES_PATH.exec(v2.string(3))?.[1];
  if (v2.string(2) !== "PUT" || hex === undefined) return null;
  const { id, name, clientUrls } = decodeMember(parseId(hex), textOf(v2.bytes(4)));
  return { type: "publish", id, name, clientUrls };
}

/** Throws MalformedError. */
export function decodeRaftSnapshot(file: Uint8Array): RaftSnapshot {
  const envelope = new DecodedMessage(file);
  if (crc32c(envelope.bytes(2)) !== envelope.number(1)) {
    throw new MalformedError("the checksum of a .snap file is wrong");
  }
  const snapshot = envelope.message(2);
  const store = v2StoreJson.safeParse(jsonOrNull(textOf(snapshot.bytes(1)))).data?.Root.Children;
  const children = (name: string) => Object.entries(store?.[0]?.Children?.[name]?.Children ?? {});
  const members = children("members").map(([hex, { Children: parts }]) => {
    const { name, clientUrls } = decodeMember(parseId(hex), parts?.["attributes"]?.Value ?? "{}");
    const member = decodeMember(parseId(hex), parts?.["raftAttributes"]?.Value ?? "{}");
    return { ...member, name, clientUrls };
  });
  return {
    ...decodeConfState(snapshot.message(2).message(1)),
    members,
    removed: children("removed_members").map(([hex]) => parseId(hex)),
    v2Keys: pathsBelow("/1", store?.[1]?.Children ?? {}),
  };
}

/** A key has no `Children`, unlike an empty folder. */
function pathsBelow(folder: string, children: NonNullable<V2Node["Children"]>): string[] {
  return Object.entries(children).flatMap(([name, { Children: below }]) =>
    below === null ? `${folder}/${name}` : pathsBelow(`${folder}/${name}`, below),
  );
}

/** Missing fields are empty. Throws MalformedError. */
export function decodeMember(id: bigint, json: string): EtcdMember {
  const { name, peerURLs, clientURLs, isLearner } = parseMember(id, json);
  return { id, name, peerUrls: peerURLs, clientUrls: clientURLs, isLearner };
}

function parseMember(id: bigint, json: string): z.output<typeof memberJson> {
  const { data } = memberJson.safeParse(jsonOrNull(json));
  if (data === undefined) throw new MalformedError(`the record of member ${id.toString(16)}`);
  return data;
}

function parseId(hex: string): bigint {
  if (!/^[0-9a-f]{1,16}$/.test(hex)) throw new MalformedError("an invalid member id");
  return BigInt(`0x${hex}`);
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}
