/**
 * Decodes the kind and the metadata of a Kubernetes object. The API server stores built-in kinds as
 * Protocol Buffers, and custom resources as JSON.
 */
import { keyLabel, decodeUtf8 } from "./bytes.js";

const PROTOBUF = "k8s\0";
const ENCRYPTED = /^k8s:enc:([\w-]+):(v\d+):([^:]{1,256}):/;

/**
 * Returns `{ kind, fields, labels, annotations }`, where the last three are lists of pairs of
 * strings. Returns null if the value is not a Kubernetes object.
 */
export function kubernetesObject(value) {
  const encrypted = ENCRYPTED.exec(value);
  if (encrypted !== null) {
    const fields = [
      ["Provider", `${encrypted[1]} ${encrypted[2]}`],
      ["Key name", keyLabel(encrypted[3])],
    ];
    return { kind: "Encrypted object", fields, labels: [], annotations: [] };
  }
  try {
    const object = value.startsWith(PROTOBUF) ? fromProtobuf(value) : fromJson(value);
    return object === null ? null : summaryOf(object);
  } catch {
    // Values are arbitrary bytes, so a parse error only means that this is not such an object.
    return null;
  }
}

function fromJson(value) {
  if (!value.startsWith("{") || !value.includes('"apiVersion"')) return null;
  return JSON.parse(decodeUtf8(value));
}

function summaryOf({ apiVersion, kind, metadata }) {
  if (typeof kind !== "string" || kind === "" || typeof apiVersion !== "string") return null;
  const owners = (metadata.ownerReferences ?? []).map((owner) => `${owner.kind}/${owner.name}`);
  const fields = [
    ["API version", apiVersion],
    ["Name", metadata.name],
    ["Namespace", metadata.namespace],
    ["UID", metadata.uid],
    ["Generation", metadata.generation],
    ["Created", metadata.creationTimestamp],
    ["Deletion requested", metadata.deletionTimestamp],
    ["Owners", owners.join(", ")],
    ["Finalizers", (metadata.finalizers ?? []).join(", ")],
  ];
  const texts = (pairs) => pairs.map(([name, text]) => [name, String(text)]);
  return {
    kind,
    fields: texts(fields.filter(([, text]) => text)),
    labels: texts(Object.entries(metadata.labels ?? {})),
    annotations: texts(Object.entries(metadata.annotations ?? {})),
  };
}

/** The field numbers are those of `runtime.Unknown`, `TypeMeta` and `ObjectMeta`. */
function fromProtobuf(value) {
  const envelope = message(value.slice(PROTOBUF.length));
  const type = envelope.child(1);
  const meta = envelope.child(2).child(1);
  const map = (number) => {
    return Object.fromEntries(meta.children(number).map((pair) => [pair.text(1), pair.text(2)]));
  };
  const time = (number) => {
    const seconds = meta.child(number).number(1);
    return seconds === 0 ? "" : new Date(1_000 * seconds).toISOString().replace(".000", "");
  };
  const metadata = {
    name: meta.text(1),
    namespace: meta.text(3),
    uid: meta.text(5),
    generation: meta.number(7),
    creationTimestamp: time(8),
    deletionTimestamp: time(9),
    labels: map(11),
    annotations: map(12),
    ownerReferences: meta.children(13).map((one) => ({ kind: one.text(1), name: one.text(3) })),
    finalizers: meta.texts(14),
  };
  return { apiVersion: type.text(1), kind: type.text(2), metadata };
}

function message(bytes) {
  const fields = fieldsOf(bytes);
  const all = (number, type) => {
    return fields.flatMap(([at, value]) => (at === number && typeof value === type ? [value] : []));
  };
  const texts = (number) => all(number, "string").map((each) => decodeUtf8(each) ?? keyLabel(each));
  return {
    texts,
    text: (number) => texts(number).at(-1) ?? "",
    number: (number) => all(number, "number").at(-1) ?? 0,
    child: (number) => message(all(number, "string").at(-1) ?? ""),
    children: (number) => all(number, "string").map(message),
  };
}

/** The sizes of the fixed-size wire types. */
const FIXED_BYTES = { 1: 8, 5: 4 };

/** Splits a message into `[number, value]` pairs. Throws if it is malformed. */
function fieldsOf(bytes) {
  const fields = [];
  let at = 0;
  const varint = () => {
    let value = 0;
    for (let shift = 0; shift < 70 && at < bytes.length; shift += 7) {
      const byte = bytes.charCodeAt(at++);
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) return value;
    }
    throw new RangeError("invalid varint");
  };
  while (at < bytes.length) {
    const tag = varint();
    const [number, type] = [Math.floor(tag / 8), tag % 8];
    if (type === 0) {
      fields.push([number, varint()]);
      continue;
    }
    const length = type === 2 ? varint() : FIXED_BYTES[type];
    if (length === undefined || at + length > bytes.length) throw new RangeError("invalid field");
    fields.push([number, bytes.slice(at, at + length)]);
    at += length;
  }
  return fields;
}
