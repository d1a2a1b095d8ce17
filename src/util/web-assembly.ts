/**
 * Type declarations for the parts of the WebAssembly API that Talus uses. The Node.js types that we compile
 * against do not include them.
 */

export interface WasmModule {
  readonly kind: 'module';
}

export interface WasmMemory {
  readonly buffer: ArrayBuffer;
  /** Grows the memory by the given number of pages. */
  grow(pages: number): number;
}

export interface WasmTable {
  get(index: number): (...args: number[]) => void;
  set(index: number, value: unknown): void;
  grow(count: number): number;
}

type Imports = Readonly<Record<string, Readonly<Record<string, unknown>>>>;

interface Api {
  readonly Module: {
    new (bytes: Uint8Array): WasmModule;
    imports(module: WasmModule): readonly { readonly module: string; readonly name: string }[];
  };
  readonly Instance: new (
    module: WasmModule,
    imports: Imports,
  ) => { readonly exports: Readonly<Record<string, unknown>> };
  /** Thrown when WebAssembly code traps. */
  readonly RuntimeError: new () => Error;
  /** Marks an import whose promise suspends the calling WebAssembly code until it settles. */
  readonly Suspending: new (
    wait: () => Promise<unknown>,
  ) => object;
  /** Wraps an export so that it runs on its own stack, which can be suspended. */
  readonly promising: (exported: (...args: number[]) => number) => (...args: number[]) => Promise<number>;
}

export const { Module, Instance, RuntimeError, Suspending, promising } = (
  globalThis as unknown as { WebAssembly: Api }
).WebAssembly;
