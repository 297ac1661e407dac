/** The Kubernetes manifest uses only existing settings and routes. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { parseAllDocuments } from "yaml";
import openapi from "../../docs/openapi.json" with { type: "json" };
import { settingsByFlag, variableOf } from "../../src/server/config/settings.ts";
import { configWith } from "../server/config/configuration.ts";
import { ROOT } from "../dev/make-run.ts";

const text = readFileSync(join(ROOT, "deploy/kubernetes/quorate.yaml"), "utf8");
const manifest = text.replace(/\\\n\s*/g, "");

/** The environment of a pod in the namespace `kv`, as Kubernetes and the image make it. */
function environmentOf(pod: string): Readonly<Record<string, string>> {
  const env = new Map([
    ["QUORATE_CLIENT_LISTEN", "0.0.0.0:4001"],
    ["QUORATE_NAME", pod],
    ["NAMESPACE", "kv"],
  ]);
  for (const [, name = "", value = ""] of manifest.matchAll(
    /- name: (\w+)\n +value: "?([^"\n]+)/g,
  )) {
    env.set(
      name,
      value.replace(/\$\((\w+)\)/g, (_, other: string) => env.get(other) ?? ""),
    );
  }
  return Object.fromEntries(env);
}

test.each(["quorate-0", "quorate-1", "quorate-2"])("%s bootstraps a three-node cluster", (pod) => {
  const config = configWith({}, environmentOf(pod));
  expect(config).toMatchObject({
    name: pod,
    allowHost: ["quorate.kv", `${pod}.quorate-nodes`],
    clientUrl: `http://${pod}.quorate-nodes.kv.svc:4001`,
    clientListen: [{ host: "::", port: 4001 }],
    peerListen: [{ host: "::", port: 5001 }],
    peerUrl: `http://${pod}.quorate-nodes:5001`,
  });
  expect(config.initialCluster?.size).toBe(3);
});

test("the claim's template has the type that the API server would add", () => {
  const objects = parseAllDocuments(text).map((document) => document.toJS());
  const { volumeClaimTemplates } = objects.find(({ kind }) => kind === "StatefulSet").spec;
  expect(volumeClaimTemplates).toMatchObject([{ apiVersion: "v1", kind: "PersistentVolumeClaim" }]);
});

test("every QUORATE_ variable names a setting", () => {
  const known = new Set([...settingsByFlag.keys()].map(variableOf));
  const used = [...manifest.matchAll(/- name: (QUORATE_\w+)/g)].map(([, name = ""]) => name);
  expect(used.length).toBeGreaterThan(0);
  expect(used.filter((name) => !known.has(name))).toEqual([]);
});

test("every probe uses an existing route", () => {
  const asked = [...manifest.matchAll(/httpGet: \{ path: ([^,]+),/g)].map(([, path = ""]) => path);
  expect(asked).toEqual(["/livez", "/readyz", "/livez"]);
  expect(Object.keys(openapi.paths)).toEqual(expect.arrayContaining(asked));
});

test("the pods start only with a root password from a secret", () => {
  const objects = parseAllDocuments(text).map((document) => document.toJS());
  const { containers } = objects.find(({ kind }) => kind === "StatefulSet").spec.template.spec;
  expect(containers[0].env).toContainEqual({
    name: "QUORATE_ROOT_PASSWORD",
    valueFrom: { secretKeyRef: { name: "quorate-root", key: "password" } },
  });
});
