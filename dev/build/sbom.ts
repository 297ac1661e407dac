/** The software bill of materials: the packages in the program, and its Node.js. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import about from "../../package.json" with { type: "json" };
import { bundledPackages, packageNameFromPath } from "./bundled-packages.ts";
import type { Notice } from "./license-text.ts";
import { swaggerUi } from "./swagger-ui.ts";

const ROOT = join(import.meta.dirname, "..", "..");

/** Returns CycloneDX JSON. `time` is a Unix timestamp in seconds. */
export function billOfMaterials(time: number): string {
  const args = ["sbom", "--sbom-format=cyclonedx", "--package-lock-only", "--include=dev"];
  const text = execFileSync("npm", args, { cwd: ROOT, encoding: "utf8", maxBuffer: 2 ** 26 });
  const bill = JSON.parse(text) as {
    serialNumber?: string;
    readonly metadata: { timestamp: string };
    components: { readonly "bom-ref": string; readonly [field: string]: unknown }[];
    dependencies: { readonly ref: string; readonly dependsOn: readonly string[] }[];
  };
  const refs = new Set(
    bundledPackages().map(([path, { version }]) => `${packageNameFromPath(path)}@${version}`),
  );
  // npm marks them as optional development dependencies, but they are part of the program.
  bill.components = bill.components
    .filter((component) => refs.has(component["bom-ref"]))
    .map((component) => ({ ...component, scope: "required", properties: [] }));
  const swagger = swaggerUi();
  const inSwagger = swagger.packages.map(componentOf);
  const bundle = { ...componentOf(swagger), components: inSwagger };
  bill.components.push(bundle);
  const direct = about.builtIn.map((name) => {
    return `${name}@${about.devDependencies[name as keyof typeof about.devDependencies]}`;
  });
  bill.dependencies = [
    { ref: `${about.name}@${about.version}`, dependsOn: [...direct, bundle["bom-ref"]] },
    { ref: bundle["bom-ref"], dependsOn: inSwagger.map((each) => each["bom-ref"]) },
    ...bill.dependencies
      .filter(({ ref }) => refs.has(ref))
      .map(({ ref, dependsOn }) => ({ ref, dependsOn: dependsOn.filter((on) => refs.has(on)) })),
  ];
  // Remove the fields that would make the output irreproducible.
  delete bill.serialNumber;
  bill.metadata.timestamp = new Date(time * 1_000).toISOString();
  const { node: version } = process.versions;
  const purl = `pkg:generic/node@${version}`;
  bill.components.push({ "bom-ref": purl, type: "platform", name: "node", version, purl });
  return `${JSON.stringify(bill, null, 2)}\n`;
}

/** Swagger UI does not publish the versions of the packages in it. */
function componentOf({ name, license, version }: Notice & { readonly version?: string }) {
  const purl = `pkg:npm/${name.replace("@", "%40")}${version === undefined ? "" : `@${version}`}`;
  const licenses = [{ expression: license }];
  return { "bom-ref": purl, type: "library", name, version, scope: "required", purl, licenses };
}
