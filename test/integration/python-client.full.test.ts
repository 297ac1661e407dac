/** Tests a Python client that is generated from `/openapi.json`. */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { Site } from "../http/site.ts";
import { installPython, programIn } from "../support/python.ts";

const GENERATOR = "openapi-python-client==0.29.1";
const PROGRAM = `
import sys
from quorate_client import Client
from quorate_client.api.values import get_value, put_value
from quorate_client.api.keys import get_key, increment_key
from quorate_client.api.many_keys import list_keys, transact
from quorate_client.models import IncrementKeyBody, TxnRequest, Value

client = Client(base_url=sys.argv[1])
print(put_value.sync("greeting", client=client, body=Value(value="hello")).value)
print(get_value.sync("greeting", client=client, strict=True).value)
print(get_key.sync("greeting", client=client).version)
print(increment_key.sync("visits", client=client, body=IncrementKeyBody()).value)
print([item.key for item in list_keys.sync(client=client, prefix="").items])
operations = [{"get": {"key": "greeting"}}, {"delete": {"key": "visits"}}]
txn = TxnRequest.from_dict({"success": operations})
done = transact.sync(client=client, body=txn)
print(done.results[0].get.items[0].value, done.results[1].delete.deleted)
`;

const folder = mkdtempSync(join(tmpdir(), "quorate-python-"));
const run = promisify(execFile);
const python = programIn(folder, "python");

/** The reason to skip the test, or null if the generator is installed. */
const generatorMissing = await installPython(folder, GENERATOR);
if (generatorMissing !== null) rmSync(folder, { recursive: true, force: true });

test.skipIf(generatorMissing !== null)(
  generatorMissing ?? "a generated Python client reads, writes and lists",
  async () => {
    const { site, lab } = await Site.singleNode();
    onTestFinished(async () => {
      await site.close();
      await lab.close();
      rmSync(folder, { recursive: true, force: true });
    });
    const url = `http://127.0.0.1:${await site.listen()}`;
    const generator = programIn(folder, "openapi-python-client");
    const output = join(folder, "quorate_client");
    const config = join(folder, "config.yaml");
    writeFileSync(config, "post_hooks: []"); // The generated code needs no formatting.
    const generate = [
      "generate",
      "--url",
      `${url}/openapi.json`,
      "--meta=none",
      "--config",
      config,
    ];
    const { stdout: said } = await run(generator, [...generate, "--output-path", output]);
    expect(said).not.toMatch(/duplicate|removal/);
    writeFileSync(join(folder, "program.py"), PROGRAM);
    const { stdout } = await run(python, [join(folder, "program.py"), url]);
    expect(stdout.split("\n")).toEqual([
      "hello",
      "hello",
      "1",
      "1",
      "['greeting', 'visits']",
      "hello 1",
      "",
    ]);
  },
  240_000,
);
