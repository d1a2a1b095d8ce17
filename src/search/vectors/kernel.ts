/** Loads `kernel.wat`, a WebAssembly SIMD function that computes the inner products of a 16-bit query with rows of 8-bit integers. */

import { Instance, Module, type WasmMemory, type WasmModule } from '../../util/web-assembly.js';
import { KERNEL_BYTES } from './generated/kernel-bytes.js';

/** The number of elements that one iteration multiplies. The length of a row must be a multiple of it. */
export const ELEMENTS_PER_STEP = 16;

export interface Kernel {
  readonly memory: WasmMemory;
  /**
   * Stores one 32-bit product at `out` for each of the `count` rows that start at `row` and are `stride` bytes
   * apart. `query`, `row` and `out` are addresses in `memory`. `count` must not be 0.
   */
  dot(query: number, length: number, row: number, stride: number, count: number, out: number): void;
}

let compiled: WasmModule | undefined;

/** Returns an instance with its own memory. */
export function createKernel(pages = 0): Kernel {
  compiled ??= new Module(KERNEL_BYTES);
  const kernel = new Instance(compiled, {}).exports as unknown as Kernel;
  kernel.memory.grow(pages);
  return kernel;
}
