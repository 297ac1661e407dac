/** The Helm chart, rendered by Helm and read with the server's own settings parser. */
import { spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import about from "../../package.json" with { type: "json" };
import { settingsByFlag, variableOf } from "../../src/server/config/settings.ts";
import { configWith } from "../server/config/configuration.ts";
import { temporaryDirectory } from "../support/cluster.ts";

const CHART = join(import.meta.dirname, "../../deploy/helm/quorate");
const EVERYTHING = {
  replicaCount: 5,
  tls: { enabled: true },
  auth: { rootPassword: `a "b": $(c) {{ d }} ü` },
  backup: { to: "s3://bucket/kv", existingSecret: "aws", every: "1h", keep: 7 },
  restore: { from: "s3://bucket/kv", to: 6_270_000_000_001, existingSecret: "age" },
  serviceAccount: { create: true, annotations: { "eks.amazonaws.com/role-arn": "arn" } },
  extraEnv: [{ name: "AWS_CA_BUNDLE", value: "/ca/ca.crt" }],
  extraVolumes: [{ name: "ca", configMap: { name: "ca" } }],
  extraVolumeMounts: [{ name: "ca", mountPath: "/ca" }],
  serviceMonitor: { enabled: true, labels: { release: "prometheus" } },
  settings: {
    "quota-bytes": 100_000_000,
    "client-connections": 12_288,
    "allow-host": "kv.example.org",
  },
};

function helm(args, values = {}) {
  const input = JSON.stringify(values);
  return spawnSync("helm", [...args, "--values", "-"], { input, encoding: "utf8" });
}

/** Values without `auth` or `insecure` get `insecure: true`, so that the chart accepts them. */
function template(values, args = [CHART]) {
  const consent = "auth" in values || "quorate" in values ? {} : { insecure: true };
  return helm(["template", "kv", ...args, "--namespace", "shop"], { ...consent, ...values });
}

/** Returns a function that finds a rendered object by its kind and name. */
function render(values, args) {
  const { status, stdout, stderr } = template(values, args);
  expect(status, stderr).toBe(0);
  const objects = parseAllDocuments(stdout).map((document) => document.toJS());
  for (const each of objects.filter(Boolean)) expect(each.metadata.namespace).toBe("shop");
  return (kind, name = "kv-quorate") =>
    objects.find((each) => each?.kind === kind && each.metadata.name === name);
}

/** The environment of a pod, as the kubelet builds it. */
function environmentOf(find, pod) {
  const env = {};
  for (const { name, value, valueFrom } of find("StatefulSet").spec.template.spec.containers[0]
    .env) {
    const secret = valueFrom?.secretKeyRef;
    if (secret) env[name] = decode(find("Secret", secret.name).data[secret.key]);
    else env[name] = value?.replace(/\$\((\w+)\)/g, (_, other) => env[other]) ?? pod;
  }
  return env;
}

const decode = (base64) => Buffer.from(base64, "base64").toString();

describe.skipIf(helm(["version"]).error !== undefined)("the Helm chart", () => {
  test.each([{ insecure: true }, EVERYTHING])("passes helm lint with values %#", (values) => {
    const { status, stdout } = helm(["lint", "--strict", CHART], values);
    expect(status, stdout).toBe(0);
  });

  test("has the version of the server", () => {
    const chart = parse(spawnSync("helm", ["show", "chart", CHART], { encoding: "utf8" }).stdout);
    expect(chart).toMatchObject({ version: about.version, appVersion: about.version });
  });

  const tls = { enabled: true };
  const certificates = { "client-cert-auth": true, "trusted-ca-file": "/tls/ca.crt" };
  const variable = (value) => [{ name: "QUORATE_CLIENT_CERT_AUTH", value }];

  test.each([
    {},
    { tls },
    { tls, settings: { ...certificates, "client-cert-auth": "false" } },
    { tls, extraEnv: variable("false") },
    { settings: certificates },
  ])("refuses to install or upgrade an open cluster with %j", (values) => {
    for (const args of [[CHART], [CHART, "--is-upgrade"]]) {
      const { status, stderr } = template({ auth: {}, ...values }, args);
      expect(status).toBe(1);
      expect(stderr).toMatch(/insecure=true.*auth\.rootPassword.*client-cert-auth.*at once/s);
    }
  });

  test.each([
    [{ tls, insecure: true }, { insecure: true }],
    [{ auth: { rootPassword: "a" } }, { rootPassword: "a" }],
    [
      { tls, settings: certificates },
      { insecure: false, clientCertAuth: true },
    ],
    [
      { tls, settings: { "trusted-ca-file": "/tls/ca.crt" }, extraEnv: variable("true") },
      { insecure: false, clientCertAuth: true },
    ],
  ])("accepts %j", (values, expected) => {
    const find = render({ auth: {}, ...values });
    expect(configWith({}, environmentOf(find, "kv-quorate-0"))).toMatchObject(expected);
  });

  test("accepts a root password from an existing secret", () => {
    const find = render({ auth: { existingSecret: "mine" } });
    expect(find("StatefulSet").spec.template.spec.containers[0].env).toContainEqual({
      name: "QUORATE_ROOT_PASSWORD",
      valueFrom: { secretKeyRef: { name: "mine", key: "password" } },
    });
  });

  test("by default bootstraps a three-node cluster that serves clients on port 2379", () => {
    const find = render({});
    const config = configWith({}, environmentOf(find, "kv-quorate-2"));
    expect(config.clientUrl).toBe("http://kv-quorate-2.kv-quorate-nodes.shop.svc:2379");
    expect(config.initialCluster?.size).toBe(3);
    expect(config.rootPassword).toBe(null);
    const { clientListen, peerListen, metricsListen } = config;
    expect([clientListen, peerListen, metricsListen].flat()).toMatchObject(
      [2379, 2380, 2381].map((port) => ({ host: "::", port })),
    );
    expect(find("Service").spec.ports).toMatchObject([{ port: 2379 }]);
  });

  test.each([
    [{}, { type: "RollingUpdate", rollingUpdate: { partition: 0 } }],
    [
      { rollingUpdate: { partition: 2 } },
      { type: "RollingUpdate", rollingUpdate: { partition: 2 } },
    ],
    [{ type: "OnDelete" }, { type: "OnDelete" }],
  ])("completes the update strategy %j", (updateStrategy, expected) => {
    expect(render({ updateStrategy })("StatefulSet").spec.updateStrategy).toEqual(expected);
  });

  test.each([
    [undefined, ["sleep", "5"], 20],
    [30, ["sleep", "30"], 45],
    [0, undefined, 15],
  ])("adds the shutdown delay %s to the grace period", (shutdownDelaySeconds, command, grace) => {
    const pod = render({ shutdownDelaySeconds })("StatefulSet").spec.template.spec;
    expect(pod.containers[0].lifecycle?.preStop.exec.command).toEqual(command);
    expect(pod.terminationGracePeriodSeconds).toBe(grace);
  });

  test.each([
    ["", undefined],
    ["-", ""],
    ["fast", "fast"],
  ])("turns the storage class %j into %j", (storageClass, expected) => {
    const { spec } = render({ persistence: { storageClass } })("StatefulSet");
    expect(spec.volumeClaimTemplates[0].spec.storageClassName).toBe(expected);
  });

  test("lets extraEnv replace a variable, because Kubernetes refuses duplicates", () => {
    const names = ["ENDPOINTS", "CACERT", "ALLOW_HOST", "LOG_LEVEL"];
    const extraEnv = names.map((name) => ({ name: `QUORATE_${name}`, value: "mine" }));
    const find = render({ tls, settings: { "log-level": "warn" }, extraEnv });
    const [{ env }] = find("StatefulSet").spec.template.spec.containers;
    for (const each of extraEnv) {
      expect(env.filter(({ name }) => name === each.name)).toEqual([each]);
    }
  });

  test.each([
    [{}, { cpu: "250m", memory: "512Mi" }],
    [{ limits: { memory: "256Mi" } }, { cpu: "250m", memory: "256Mi" }],
    [{ limits: { memory: "0.3G", cpu: 0.1 } }, { cpu: 0.1, memory: "0.3G" }],
    [{ limits: { memory: 300_000_000, cpu: "100m" } }, { cpu: "100m", memory: 300_000_000 }],
    [{ limits: { memory: "16Gi", cpu: 2 } }, { cpu: "250m", memory: "512Mi" }],
    [{ limits: null }, { cpu: "250m", memory: "512Mi" }],
    [{ requests: { memory: "2Gi" } }, { cpu: "250m", memory: "2Gi" }],
    [{ requests: null }, undefined],
    [null, undefined],
  ])("keeps the default requests within the limits of %j", (resources, requests) => {
    const [container] = render({ resources })("StatefulSet").spec.template.spec.containers;
    expect(container.resources?.requests).toEqual(requests);
  });

  test("adds --stop-timeout to the grace period", () => {
    const pod = render({ settings: { "stop-timeout": 60 } })("StatefulSet").spec.template.spec;
    expect(pod.terminationGracePeriodSeconds).toBe(71);
  });

  test("sets the priority class, the topology spread and the image digest", () => {
    const digest = `sha256:${"ab".repeat(32)}`;
    const zone = { maxSkew: 1, topologyKey: "zone", whenUnsatisfiable: "DoNotSchedule" };
    const rack = { ...zone, topologyKey: "rack", labelSelector: { matchLabels: { a: "b" } } };
    const { selector, template } = render({
      image: { tag: "old", digest },
      priorityClassName: "high",
      topologySpreadConstraints: [zone, rack],
    })("StatefulSet").spec;
    expect(template.spec.containers[0].image).toBe(`quorate@${digest}`);
    expect(template.spec.priorityClassName).toBe("high");
    expect(template.spec.topologySpreadConstraints).toEqual([
      { ...zone, labelSelector: selector },
      rack,
    ]);
  });

  test("passes every value to the server, with a certificate for every address", () => {
    const find = render(EVERYTHING);
    const env = environmentOf(find, "kv-quorate-4");
    const config = configWith({}, env);
    expect(config).toMatchObject({
      rootPassword: EVERYTHING.auth.rootPassword,
      quotaBytes: 100_000_000,
      clientConnections: 12_288,
      backupKeep: 7,
      restoreFrom: "s3://bucket/kv",
      restoreTo: { revision: 6_270_000_000_001 },
      restoreIdentity: "/identity/identity",
      ignoreBackups: ["none"],
      insecure: false,
      allowHost: expect.arrayContaining(["kv-quorate.shop", "kv.example.org"]),
    });
    const known = new Set([...settingsByFlag.keys()].map(variableOf));
    const others = Object.keys(env).filter((name) => !known.has(name));
    expect(others).toEqual(["QUORATE_CACERT", "QUORATE_ENDPOINTS", "AWS_CA_BUNDLE"]);

    const { data } = find("Secret", "kv-quorate-tls");
    const certificate = new X509Certificate(decode(data["tls.crt"]));
    expect(certificate.verify(new X509Certificate(decode(data["ca.crt"])).publicKey)).toBe(true);
    const urls = [...config.initialCluster.values(), env.QUORATE_ENDPOINTS];
    const hosts = [...urls.map((url) => new URL(url).hostname), "kv-quorate.shop.svc"];
    const allowed = config.allowHost.filter((host) => host !== "kv.example.org");
    expect(allowed).toContain("kv-quorate-4.kv-quorate-nodes.shop");
    expect([...hosts, ...allowed].filter((host) => !certificate.checkHost(host))).toEqual([]);

    const { matchLabels } = find("ServiceMonitor").spec.selector;
    expect(find("Service", "kv-quorate-nodes").metadata.labels).toMatchObject(matchLabels);
  });

  test("restores from S3 with the secret of the backups, without making any", () => {
    const restore = { from: "s3://bucket/kv", to: "2026-05-04T14:05:00+0000" };
    const find = render({ backup: { existingSecret: "aws" }, restore });
    const [{ envFrom }] = find("StatefulSet").spec.template.spec.containers;
    expect(envFrom).toEqual([{ secretRef: { name: "aws" } }]);
    expect(configWith({}, environmentOf(find, "kv-quorate-0"))).toMatchObject({
      backupTo: null,
      restoreTo: { at: new Date("2026-05-04T14:05:00Z") },
    });
  });

  test("mounts every volume, and runs under the service account", () => {
    const find = render(EVERYTHING);
    const { volumes, containers, serviceAccountName } = find("StatefulSet").spec.template.spec;
    const mounts = containers[0].volumeMounts;
    expect(mounts.map(({ name }) => name)).toEqual(["data", ...volumes.map(({ name }) => name)]);
    expect(mounts.map(({ mountPath }) => mountPath).join(" ")).toBe(
      "/data /tmp /tls /identity /ca",
    );
    const { annotations } = find("ServiceAccount", serviceAccountName).metadata;
    expect(annotations).toEqual(EVERYTHING.serviceAccount.annotations);
  });

  test("keeps the secrets that belong to the volumes", () => {
    const find = render(EVERYTHING);
    for (const name of ["kv-quorate-tls", "kv-quorate-root"]) {
      expect(find("Secret", name).metadata.annotations).toEqual({
        "helm.sh/resource-policy": "keep",
      });
    }
    expect(find("Secret", "kv-quorate-tls").immutable).toBe(true);
  });

  test("lets OpenShift choose the user and the group", () => {
    const contextOf = (...args) =>
      render({}, [CHART, ...args])("StatefulSet").spec.template.spec.securityContext;
    const { runAsUser, runAsGroup, fsGroup, ...rest } = contextOf();
    expect([runAsUser, runAsGroup, fsGroup]).toEqual([1000, 1000, 1000]);
    expect(contextOf("--api-versions", "security.openshift.io/v1")).toEqual(rest);
  });

  test("can be a dependency twice, with a condition and an alias", () => {
    const parent = temporaryDirectory();
    onTestFinished(() => rmSync(parent, { recursive: true }));
    cpSync(CHART, join(parent, "charts/quorate"), { recursive: true });
    const dependency = { name: "quorate", version: "*", condition: "quorate.enabled" };
    const dependencies = [dependency, { ...dependency, alias: "locks" }];
    const chart = { apiVersion: "v2", name: "app", version: "1.0.0", dependencies };
    writeFileSync(join(parent, "Chart.yaml"), JSON.stringify(chart));
    const find = render({ quorate: { enabled: true, insecure: true }, locks: { insecure: true } }, [
      parent,
    ]);
    const selectorOf = (name) => find("Service", name).spec.selector;
    expect(selectorOf("kv-locks")).not.toEqual(selectorOf("kv-quorate"));
  });

  test("uses no hooks and no scripts, apart from the shutdown delay", () => {
    const { stdout } = template({ ...EVERYTHING, shutdownDelaySeconds: 0 });
    expect(stdout).not.toMatch(/helm\.sh\/hook|command:|initContainers|exec:/);
  });

  test("the claim's template has the type that the API server would add", () => {
    const { volumeClaimTemplates } = render({})("StatefulSet").spec;
    expect(volumeClaimTemplates).toMatchObject([
      { apiVersion: "v1", kind: "PersistentVolumeClaim" },
    ]);
  });

  test.each([{ replicaCount: 5 }, { tls: { enabled: true } }])(
    "changing the values to %j alters the immutable volumeClaimTemplates",
    (values) => {
      const claims = (each) => render(each)("StatefulSet").spec.volumeClaimTemplates;
      expect(claims(values)).not.toEqual(claims({}));
      expect(claims({ image: { tag: "9.9.9" } })).toEqual(claims({}));
    },
  );

  test.each([
    [{ replicaCount: 2 }, "replicaCount"],
    [{ replicas: 5 }, "replicas"],
    [{ persistence: { enabled: false } }, "enabled"],
    [{ backup: { to: "/tmp/backups" } }, "s3://"],
    [{ backup: { recipient: "age1" } }, "backups need backup.to"],
    [{ backup: { existingSecret: "aws" } }, "backups need backup.to"],
    [{ tls: { existingSecret: "mine" } }, "needs tls.enabled"],
    [{ auth: { rootPassword: "a", existingSecret: "b" } }, "set either"],
    [{ restore: { to: "latest" } }, "needs restore.from"],
    [{ updateStrategy: { type: "OnDelete", rollingUpdate: { partition: 1 } } }, "=RollingUpdate"],
    [{ restore: { from: "/backups", to: "10m" } }, "10m"],
    [{ extraEnv: [{ name: "QUORATE_JOIN", value: "a" }] }, "extraEnv cannot set QUORATE_JOIN"],
    [{ settings: { "data-dir": "/tmp" } }, "settings.data-dir cannot be set"],
  ])("refuses %j", (values, reason) => {
    const { status, stderr } = template(values);
    expect(status).toBe(1);
    expect(stderr).toContain(reason);
  });
});
