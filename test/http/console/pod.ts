/** A small Pod as the Kubernetes API server stores it, as a byte string. */
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";

type Field = readonly [number, string | number | readonly Field[]];

function message(fields: readonly Field[]): Uint8Array {
  const out = new BinaryWriter();
  for (const [number, value] of fields) {
    if (typeof value === "number") out.tag(number, WireType.Varint).int64(value);
    else if (typeof value === "string") out.tag(number, WireType.LengthDelimited).string(value);
    else out.tag(number, WireType.LengthDelimited).bytes(message(value));
  }
  return out.finish();
}

const pair = (first: string, second: string): Field[] => [
  [1, first],
  [2, second],
];
const metadata: Field[] = [
  [1, "web-7d9f"],
  [3, "shop"],
  [5, "6f1c2a9e-3b7d-4c55-9a10-2e8f4d7b1c03"],
  [7, 2],
  [8, [[1, 1_767_225_600]]],
  [11, pair("app", "web")],
  [11, pair("tier", "frontend")],
  [12, pair("prometheus.io/scrape", "true")],
  [
    13,
    [
      [1, "ReplicaSet"],
      [3, "web"],
    ],
  ],
];
const envelope = message([
  [1, pair("v1", "Pod")],
  [
    2,
    [
      [1, metadata],
      [2, [[10, "node-1"]]],
    ],
  ],
]);

export const POD = `k8s\0${Buffer.from(envelope).toString("latin1")}`;
