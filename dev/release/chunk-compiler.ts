/** Compiles a chunk of the bundle for the single executable, both at build time and at run time. */
import { compileFunction, type CompileFunctionOptions } from "node:vm";

type Require = (specifier: string) => unknown;

export interface CompiledChunk {
  (exports: object, require: Require, module: object, filename: string): void;
  readonly cachedData?: Buffer;
}

export function compileChunk(source: string, options: CompileFunctionOptions): CompiledChunk {
  const parameters = ["exports", "require", "module", "__filename"];
  return compileFunction(source, parameters, options) as unknown as CompiledChunk;
}

/** The name of the file, and of the asset, that holds V8's code cache for a chunk. */
export function codeCacheName(chunk: string): string {
  return `${chunk}.cache`;
}
