/** The make targets and plain Docker Compose control one cluster, as the README shows. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import about from "../../package.json" with { type: "json" };
import { threeFreePorts, toolMissing } from "../dev/make-run.ts";
import { blocksOf, comparable, sectionOf, stepsOf, textOf } from "../docs/manual.ts";
import { Checkout } from "./checkout.ts";
import { engineMissing } from "./engine.ts";
import { compose } from "./hosts.ts";

const tool = compose === null ? "Docker Compose" : toolMissing;
const missing = engineMissing ?? (tool && `${tool} is missing`);
const GREEN = '{"value":"green"}';

/** The tests share the cluster, and depend on their order. */
describe.skipIf(missing !== null)(missing ?? "Docker Compose", { timeout: 900_000 }, () => {
  let checkout: Checkout;
  beforeAll(async () => {
    checkout = new Checkout(await threeFreePorts());
  });
  afterAll(() => checkout.remove());

  const colorAt = (port: number) => {
    return checkout.outputOf(`curl -s http://127.0.0.1:${port}/keys/app/color/`);
  };
  const running = async () => {
    const filter = `--filter label=com.docker.compose.project=${checkout.project}`;
    const names = await checkout.run(`docker ps ${filter} --format '{{.Names}}'`);
    return ["n1", "n2", "n3", "n4", "n5"].filter((name) => names.includes(name));
  };

  test.for(["kill-leader", "start", "grow", "shrink"])("make %s needs a cluster", async (name) => {
    const stdout = expect.stringMatching(/^no .* running: start .*make up\n$/);
    await expect(checkout.run(`make ${name}`)).rejects.toMatchObject({ stdout });
  });

  test("the README's commands write, read, and kill the leader's container", async () => {
    const readme = textOf("README.md");
    const [up, logs] = blocksOf(sectionOf(readme, "In containers"), "sh")[0].split("\n");
    expect(await checkout.run(up)).toMatch(/The cluster is ready\.$/);
    const steps = stepsOf(blocksOf(readme, "console")[0]);
    expect(steps.map(({ command }) => command)).toContain("make kill-leader");
    const withAnyLeader = (text) => comparable(text).replace(/^n\d|(?<=127.0.0.1:)\d+/, "");
    for (const { command, output } of steps) {
      const printed = await checkout.outputOf(command);
      expect(withAnyLeader(printed), command).toBe(withAnyLeader(output));
    }
    const elections = (await checkout.run(logs)).split("\n");
    expect(elections.length).toBeGreaterThan(1);
    for (const line of elections) expect(line).toMatch(/INFO: n\d is elected leader for term \d+$/);
  });

  test("make up has built one image for all nodes", async () => {
    const images = "docker inspect --format '{{.Image}}' $(docker compose ps --quiet)";
    const layers = await checkout.run(`docker inspect --format '{{.RootFS.Layers}}' $(${images})`);
    const [first, ...others] = layers.split("\n");
    expect(others).toEqual([first, first]);
  });

  test("the image names its bundled packages for scanners", async () => {
    const read = "sh -c 'cat /opt/quorate/bundled/fastify@*/package.json' </dev/null";
    const manifest = JSON.parse(await checkout.run(`docker compose exec -T n1 ${read}`));
    expect(manifest).toMatchObject({ name: "fastify", version: about.devDependencies.fastify });
  });

  test("make start restarts a node that Compose has stopped", async () => {
    await checkout.run("docker compose stop n2");
    expect(await running()).toEqual(["n1", "n3"]);
    const start = (node: string) => checkout.outputOf(`make start NODE=${node}`);
    expect(await start("n9")).toBe("error: NODE must be one of n1, n2, n3");
    expect(await start("n1")).toBe("error: n1 is running");
    expect(await start("n2")).toBe("n2 is restarting with its data");
    expect(await start("")).toBe("error: every node is running");
    await checkout.run(`sh dev/local-cluster/containers.sh ${checkout.project} await-ready`);
  });

  test("a command with DIR leaves the containers alone", async () => {
    await expect(checkout.run("make kill-leader DIR=other")).rejects.toThrow("kill-leader");
    expect(await running()).toHaveLength(3);
  });

  test("a grown cluster stops and starts as a whole, and shrinks without n1", async () => {
    await checkout.run("make grow; make down");
    expect(await running()).toEqual([]);
    await checkout.run("make up");
    await expect.poll(() => colorAt(4005)).toBe(GREEN);
    await checkout.run("docker compose stop n1; make shrink");
    expect(await running()).toEqual(["n2", "n3"]);
    await expect.poll(() => colorAt(4002)).toBe(GREEN);
  });

  test("plain Compose finds the data of make up, and make finds its leader", async () => {
    await checkout.run("make down; docker compose up --detach");
    await expect.poll(() => colorAt(4001)).toBe(GREEN);
    const [killed] = (await checkout.run("make kill-leader")).split(" ");
    expect(await running()).toEqual(["n1", "n2", "n3"].filter((name) => name !== killed));
    expect(killed).toMatch(/^n[123]$/);
  });
});
