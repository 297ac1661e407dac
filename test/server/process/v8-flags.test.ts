/** A node sets only flags that its V8 version supports. */
import { execFileSync, spawnSync } from "node:child_process";
import { describe, expect, test } from "vitest";
import { gcFlags } from "../../../src/server/process/v8-flags.ts";

const ACCOUNTED = "--external-memory-accounted-in-global-limit";
const MIB = 1024 * 1024;
const quotedUrlOf = (file: string) =>
  JSON.stringify(new URL(`../../../src/${file}`, import.meta.url));
const heapOf = (used: number, limit = 4096) => ({
  used_heap_size: (used / 2) * MIB,
  external_memory: (used / 2) * MIB,
  heap_size_limit: limit * MIB,
});
const HEAP = heapOf(100);

describe("V8 flags", () => {
  test("the running Node.js accepts all flags", () => {
    const flags = gcFlags(process.versions.v8, HEAP);
    const run = () => execFileSync(process.execPath, [...flags, "--eval", "0"], { stdio: "pipe" });
    expect(run).not.toThrow();
    expect(() => execFileSync(process.execPath, ["--no-such-flag", "--eval", "0"])).toThrow();
  });

  test("a node survives a collection that deoptimizes the caller of a Buffer method", () => {
    // The optimized code refers to a dead callback. Flattening a long string then collects it.
    const script = `
      import { setV8Flags } from ${quotedUrlOf("server/process/v8-flags.ts")};
      setV8Flags();
      const buffer = Buffer.alloc(8);
      function write(text, callback) {
        callback?.();
        return buffer.latin1Write(text);
      }
      function optimize() {
        const callback = () => {};
        for (let i = 0; i < 200_000; i++) write("text", i % 2 ? callback : undefined);
      }
      %NeverOptimizeFunction(optimize);
      optimize();
      let written = 0;
      for (let i = 0; i < 50; i++) written += write("x".repeat(4_000_000));
      process.stdout.write(String(written));`;
    const flags = ["--allow-natives-syntax", "--gc-global", "--no-concurrent-recompilation"];
    const args = [...flags, "--input-type=module", "--eval", script];
    expect(execFileSync(process.execPath, args, { encoding: "utf8", stdio: "pipe" })).toBe("400");
  });

  test("of all WebAssembly, V8 optimizes only the checksum, and reports no unknown flag", () => {
    const script = `
      import { once } from "node:events";
      import { createServer } from "node:http";
      import { setFlagsFromString } from "node:v8";
      import { request } from "undici";
      import { crc32c } from ${quotedUrlOf("lib/crc32c.ts")};
      import { setV8Flags } from ${quotedUrlOf("server/process/v8-flags.ts")};
      setV8Flags();
      setFlagsFromString("--trace-wasm-compilation-times");
      crc32c(new Uint8Array(${16 * MIB}));
      const server = createServer((_, response) => response.end()).listen(0, "127.0.0.1");
      await once(server, "listening");
      for (let i = 0; i < 200; i++) await request("http://127.0.0.1:" + server.address().port);
      process.exit();`;
    const args = ["--wasm-sync-tier-up", "--no-warnings", "--input-type=module", "--eval", script];
    const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
    expect(stderr).toBe("");
    expect(stdout.match(/#\d+ using TurboFan/g)).toEqual(["#0 using TurboFan"]);
  });

  test("the flag that counts byte arrays is set only from V8 13.6 to 14.7", () => {
    expect(gcFlags("12.4.254.21-node.33", HEAP)).not.toContain(ACCOUNTED);
    expect(gcFlags("13.6.233.10-node.28", HEAP)).toContain(ACCOUNTED);
    expect(gcFlags("14.6.202.34-node.34", HEAP)).toContain(ACCOUNTED);
    expect(gcFlags("14.8.100.1-node.1", HEAP)).not.toContain(ACCOUNTED);
    expect(gcFlags("15.0.1-node.1", HEAP)).not.toContain(ACCOUNTED);
  });

  test("a small heap may grow by a higher percentage, unless memory is scarce", () => {
    const growth = (used: number, limit?: number) =>
      Number(gcFlags("14.8.100.1", heapOf(used, limit))[0].split("=")[1]);
    expect(growth(64)).toBeGreaterThan(growth(1024));
    expect(growth(64)).toBeGreaterThan(growth(64, 512));
  });
});
