/** Which calls wait while a node starts. */
import { expect, test } from "vitest";
import { CallAccess } from "../../../src/etcd/api/access.ts";
import { KV } from "../../../src/etcd/proto/etcd_pb.ts";
import { Health } from "../../../src/etcd/proto/health_pb.ts";
import { Gate } from "../../../src/service/gate.ts";

test("during startup, health checks are admitted immediately and other calls wait", async () => {
  const gate = new Gate();
  gate.catchingUp = () => new Promise(() => {});
  const access = new CallAccess(gate);
  const outcomes = [Health.method.check, Health.method.watch, KV.method.range].map((method) => {
    const admitted = access.admit(method, { credentials: {}, client: "" });
    const later = new Promise((resolve) => setImmediate(resolve, "waits"));
    return Promise.race([Promise.resolve(admitted).then(() => "admitted"), later]);
  });
  expect(await Promise.all(outcomes)).toEqual(["admitted", "admitted", "waits"]);
});
