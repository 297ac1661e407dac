/** The licenses, the bill of materials and the audit cover what the program contains. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { buffer, text } from "node:stream/consumers";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { packageLicenses } from "../../dev/build/licenses.ts";
import { billOfMaterials } from "../../dev/build/sbom.ts";
import about from "../../package.json" with { type: "json" };
import { freePorts } from "../support/ports.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";

const IN_SWAGGER_UI = ["swagger-ui-dist", "react", "dompurify", "normalize.css"];

test("the notices include the license text of every package", () => {
  const sections = packageLicenses().split(/^=== /m).slice(1);
  const texts = new Map(sections.map((section) => [section.split(" ")[0], section]));
  expect([...texts.keys()]).toEqual(expect.arrayContaining([...about.builtIn, ...IN_SWAGGER_UI]));
  const withoutTerms = [...texts].filter(
    ([, section]) => !/warrant|^See the license of/im.test(section),
  );
  expect(withoutTerms.map(([name]) => name)).toEqual([]);
  expect(texts.get("@bufbuild/protobuf")).toMatch(/Google Inc[^]+Apache License/);
});

test("the bill of materials lists the packages in Swagger UI, and no development tool", () => {
  const { components, dependencies } = JSON.parse(billOfMaterials(0));
  const all = components.flatMap((each) => [each, ...(each.components ?? [])]);
  const names = all.map(({ name }) => name);
  expect(names).toEqual(expect.arrayContaining([...about.builtIn, ...IN_SWAGGER_UI, "node"]));
  expect(names).not.toContain("vitest");
  const refs = new Set(all.map((each) => each["bom-ref"]));
  expect(refs.size).toBe(all.length);
  const used = dependencies.flatMap(({ dependsOn }) => dependsOn);
  expect(used.filter((ref) => !refs.has(ref))).toEqual([]);
});

test("the audit checks the bundled packages, and fails on an advisory", async () => {
  const { fastify: version } = about.devDependencies;
  const advisory = { id: 1, title: "A test advisory", severity: "high", vulnerable_versions: "*" };
  let asked = {};
  const respond = async (request, response) => {
    response.setHeader("content-type", "application/json");
    if (request.method === "GET") {
      return response.end(
        JSON.stringify({ name: "fastify", versions: { [version]: { version } } }),
      );
    }
    asked = JSON.parse(String(gunzipSync(await buffer(request))));
    return response.end(JSON.stringify({ fastify: [{ ...advisory, url: "" }] }));
  };
  await using registry = createServer((...exchange) => void respond(...exchange));
  registry.listen((await freePorts(1))[0], "127.0.0.1");
  await once(registry, "listening");
  const flags = [
    `--registry=http://127.0.0.1:${registry.address().port}`,
    `--cache=${temporaryFolder()}`,
    "--noproxy=127.0.0.1",
    "--no-update-notifier",
  ];
  const audit = spawn(process.execPath, ["dev/build/audit.ts", ...flags]);
  const [output, [code]] = await Promise.all([text(audit.stdout), once(audit, "exit")]);
  expect([code, output]).toEqual([1, expect.stringContaining(advisory.title)]);
  expect(asked).toMatchObject({ fastify: [version], "swagger-ui-dist": [expect.any(String)] });
  expect(asked).not.toHaveProperty("vitest");
});
